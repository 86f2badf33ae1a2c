//! How an application says which calls it answers.

use super::methods::Handler;
use super::{CallError, Classifier, ErrorClass, Method, Owned, Responder, StreamMethod};
use crate::context::Context;
use crate::instance::Instance;
use crate::{Grant, TaskError};
use futures::future::BoxFuture;
use futures::{FutureExt, TryFutureExt};
use quorate_codec::Key;
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::fmt;
use std::marker::PhantomData;
use std::sync::Arc;

/// The calls that this instance answers for its items of a placement, whose keys have the type `K`.
/// Each handler gets the state of the type `S` that the item's task has [attached](Handlers::attach).
///
/// The handlers are withdrawn when the last clone is dropped, so give one to the function that you pass
/// to [`Placement::serve`](crate::Placement::serve). A handler replaces any other of the same method.
#[must_use = "the handlers are withdrawn when this is dropped"]
pub struct Handlers<K, S> {
    pub(super) context: Arc<Context>,
    added: Arc<Vec<Arc<Handler>>>,
    types: PhantomData<fn(K, S)>,
}

impl<K, S: Send + Sync + 'static> Handlers<K, S> {
    pub(crate) fn new(context: Arc<Context>) -> Self {
        Self { context, added: Arc::default(), types: PhantomData }
    }

    /// Adds the handler of a call. Calls run concurrently. One is dropped if its caller gives up or the
    /// grant ends, and a planned move waits for it for the policy's grace period.
    pub fn on<Q, A, F, Fut>(self, method: Method<Q, A>, handler: F) -> Self
    where
        Q: DeserializeOwned + Send + 'static,
        A: Serialize + DeserializeOwned + Send + 'static,
        F: Fn(Owned<S>, Q) -> Fut + Send + Sync + 'static,
        Fut: Future<Output = Result<A, TaskError>> + Send + 'static,
    {
        let classify = self.context.instance.options.classifier;
        self.add(Handler::of_call::<Q, A>(
            method.name,
            Arc::new(move |admission, request| {
                classified(handler(admission.owned(), request), classify)
            }),
        ))
    }

    /// Adds the handler of a stream, which ends when the handler returns. It is dropped if its caller
    /// gives up, or as soon as the item is to be given up.
    pub fn on_stream<Q, A, F, Fut>(self, method: StreamMethod<Q, A>, handler: F) -> Self
    where
        Q: DeserializeOwned + Send + 'static,
        A: Serialize + DeserializeOwned + Send + 'static,
        F: Fn(Owned<S>, Q, Responder<A>) -> Fut + Send + Sync + 'static,
        Fut: Future<Output = Result<(), TaskError>> + Send + 'static,
    {
        let classify = self.context.instance.options.classifier;
        self.add(Handler::of_stream::<Q, A>(
            method.name,
            Arc::new(move |admission, (request, responder)| {
                classified(handler(admission.owned(), request, responder), classify)
            }),
        ))
    }

    /// As [`Grant::attach`], with the type that the handlers need. Calls wait until this is done. Those
    /// to a primary need it for the grant of that role.
    pub fn attach(&self, grant: &Grant, state: S) -> Arc<S> {
        grant.attach(state)
    }

    /// An item of this instance with its attached state, for requests that you route yourself. `None` while
    /// the instance does not hold the item's grant, or nothing is attached.
    ///
    /// # Panics
    /// [`Grant::attach`] was given another type.
    #[must_use]
    #[track_caller]
    pub fn local(&self, key: &K) -> Option<Owned<S>>
    where
        K: Key,
    {
        let grant = self.context.grant(&quorate_codec::key::to_vec(key).ok()?)?;
        let state = grant.attached_as()?;
        Some(Owned::new(grant, state))
    }

    fn add(mut self, handler: Handler) -> Self {
        Arc::make_mut(&mut self.added).push(self.context.methods.add(handler.with_state::<S>()));
        self
    }
}

impl<K, S> Clone for Handlers<K, S> {
    fn clone(&self) -> Self {
        Self { context: self.context.clone(), added: self.added.clone(), types: PhantomData }
    }
}

impl<K, S> fmt::Debug for Handlers<K, S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Handlers").field(&self.context.name).finish()
    }
}

/// The instance answers a method until this is dropped. Calls that are under way then go on.
#[must_use = "the handler is withdrawn when this is dropped: bind it with `let _handling = ..`"]
pub struct Handling(Arc<Handler>);

impl fmt::Debug for Handling {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Handling").field(&self.0.name).finish()
    }
}

/// Adds the handlers of calls to an instance.
#[doc(hidden)]
pub struct InstanceCalls(Arc<Instance>);

impl InstanceCalls {
    pub(crate) fn new(instance: Arc<Instance>) -> Self {
        Self(instance)
    }

    pub fn on<Q, A, F, Fut>(&self, method: Method<Q, A>, handler: F) -> Handling
    where
        Q: DeserializeOwned + Send + 'static,
        A: Serialize + DeserializeOwned + Send + 'static,
        F: Fn(Q) -> Fut + Send + Sync + 'static,
        Fut: Future<Output = Result<A, TaskError>> + Send + 'static,
    {
        let classify = self.0.options.classifier;
        let handler = Handler::of_call::<Q, A>(
            method.name,
            Arc::new(move |_, request| classified(handler(request), classify)),
        );
        Handling(self.0.endpoint.methods.add(handler))
    }

    pub fn on_stream<Q, A, F, Fut>(&self, method: StreamMethod<Q, A>, handler: F) -> Handling
    where
        Q: DeserializeOwned + Send + 'static,
        A: Serialize + DeserializeOwned + Send + 'static,
        F: Fn(Q, Responder<A>) -> Fut + Send + Sync + 'static,
        Fut: Future<Output = Result<(), TaskError>> + Send + 'static,
    {
        let classify = self.0.options.classifier;
        let handler = Handler::of_stream::<Q, A>(
            method.name,
            Arc::new(move |_, (request, responder)| {
                classified(handler(request, responder), classify)
            }),
        );
        Handling(self.0.endpoint.methods.add(handler))
    }
}

impl fmt::Debug for InstanceCalls {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("InstanceCalls").finish_non_exhaustive()
    }
}

/// Turns the error of a handler into that of its call.
fn classified<A>(
    handler: impl Future<Output = Result<A, TaskError>> + Send + 'static,
    classify: Classifier,
) -> BoxFuture<'static, Result<A, CallError>> {
    let failed =
        move |error| CallError::of_handler(&error).with_class(ErrorClass::of(&error, classify));
    handler.map_err(failed).boxed()
}
