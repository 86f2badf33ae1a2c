//! The application's way to make calls.

use super::admission::{Admission, guarded};
use super::external::Destination;
use super::methods::{Direct, Handler};
use super::route::Target;
use super::wire::{self, Kind, Reply, Role};
use super::{CallError, CallErrorKind, Method, Origin, Replies, StreamMethod, trace};
use crate::context::Context;
use crate::instance::Instance;
use crate::keys::MAX_KEY_BYTES;
use bytes::Bytes;
use futures::stream::BoxStream;
use futures::{StreamExt, TryStreamExt};
use quorate_codec::Key;
use quorate_seams::timeout;
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;
use tracing::Instrument;

/// Longer than a failover takes with the default lease.
pub(super) const DEFAULT_TIMEOUT: Duration = Duration::from_secs(30);

/// Whom calls go to: the owner of an item, or an instance. Each call looks that up afresh.
#[derive(Clone)]
#[must_use]
pub struct Callee {
    routing: Result<Routing, CallError>,
    timeout: Duration,
}

#[derive(Clone)]
enum Routing {
    /// From an instance.
    Internal(Target),
    /// From an external client.
    External(Destination),
}

impl Callee {
    pub(crate) fn of_item<K: Key>(context: &Arc<Context>, key: &K, role: Role) -> Self {
        Self {
            routing: Target::of_item(context, key, role).map(Routing::Internal),
            timeout: DEFAULT_TIMEOUT,
        }
    }

    pub(crate) fn of_instance(instance: Arc<Instance>, name: &str) -> Self {
        let target = Target::Instance { instance, name: name.to_owned() };
        Self { routing: Ok(Routing::Internal(target)), timeout: DEFAULT_TIMEOUT }
    }

    pub(super) fn from_outside(destination: Result<Destination, CallError>) -> Self {
        Self { routing: destination.map(Routing::External), timeout: DEFAULT_TIMEOUT }
    }

    /// One to which every call fails for this reason.
    #[doc(hidden)]
    pub fn unavailable(reason: &str) -> Self {
        Self { routing: Err(CallError::unavailable(reason)), timeout: DEFAULT_TIMEOUT }
    }

    /// How long a call may take, with its wait for an owner; 30 seconds by default. For a stream it
    /// limits only the time until that has begun.
    pub fn timeout(self, timeout: Duration) -> Self {
        Self { timeout, ..self }
    }

    /// Makes a call, which runs at most once. It waits through a move or a failover until its
    /// [`timeout`](Callee::timeout). Dropping the future cancels the handler.
    ///
    /// # Errors
    /// See [`CallErrorKind`] and [`CallError::may_have_run`].
    pub async fn call<Q, A>(&self, method: Method<Q, A>, request: Q) -> Result<A, CallError>
    where
        Q: Serialize + DeserializeOwned + Send + 'static,
        A: Serialize + DeserializeOwned + Send + 'static,
    {
        let target = match self.routing.as_ref().map_err(Clone::clone)? {
            Routing::Internal(target) => target,
            Routing::External(to) => {
                let call = async move {
                    let body = wire::encode_request(&request)?;
                    wire::decode_answer(&Box::pin(to.call(method.name, body, self.timeout)).await?)
                };
                let outcome = call.await;
                return outcome
                    .map_err(|it| it.within(format_args!("call {} to {to}", method.name)));
            }
        };
        let call = async {
            target.instance().endpoint.pace_here().await;
            if let Some((handler, admission)) = target.admit_here(Kind::Call, method.name)
                && let Some(direct) = handler.direct.as_ref().and_then(|it| it.downcast_ref())
            {
                return self.call_here(target, &handler, direct, admission, request).await;
            }
            target.instance().endpoint.pace().await;
            let body = wire::encode_request(&request)?;
            drop(request);
            wire::decode_answer(&Box::pin(self.call_encoded(target, method.name, body)).await?)
        };
        let outcome = call.instrument(trace::call_span(target.placement(), method.name)).await;
        outcome.map_err(|error| error.within(format_args!("call {} to {target}", method.name)))
    }

    /// Opens a stream as [`call`](Callee::call) makes a call, and returns once its handler has begun.
    ///
    /// # Errors
    /// As for [`call`](Callee::call).
    pub async fn stream<Q, A>(
        &self,
        method: StreamMethod<Q, A>,
        request: Q,
    ) -> Result<Replies<A>, CallError>
    where
        Q: Serialize + DeserializeOwned + Send + 'static,
        A: Serialize + DeserializeOwned + Send + 'static,
    {
        let routing = self.routing.as_ref().map_err(Clone::clone)?;
        let placement = match routing {
            Routing::Internal(target) => target.placement(),
            Routing::External(_) => None,
        };
        let span = trace::call_span(placement, method.name);
        let open = async move {
            if let Routing::Internal(target) = routing {
                target.instance().endpoint.pace().await;
            }
            let body = wire::encode_request(&request)?;
            Box::pin(routing.open_stream(method.name, body, self.timeout)).await
        };
        let opened = open.instrument(span).await;
        let routing = routing.clone();
        let describe =
            move |it: CallError| it.within(format_args!("stream {} from {routing}", method.name));
        Ok(Replies::new(opened.map_err(&describe)?.map_err(describe).boxed()))
    }

    /// Runs the handler in the caller's task, with the values themselves.
    async fn call_here<Q, A>(
        &self,
        target: &Target,
        handler: &Handler,
        direct: &Arc<Direct<Q, A>>,
        admission: Admission,
        request: Q,
    ) -> Result<A, CallError> {
        let call =
            guarded(handler.name, async { admission.run(|| direct(&admission, request)).await });
        let instance = target.instance();
        let began = instance.clock().now();
        let outcome = timeout(instance.clock(), self.timeout, call).await;
        instance.endpoint.note_call_here(instance.clock().now() - began);
        outcome.unwrap_or_else(|| {
            let reason = format!("no answer within {:?}", self.timeout);
            Err(CallError::begun(CallErrorKind::Timeout, reason))
        })
    }

    async fn call_encoded(
        &self,
        target: &Target,
        method: &'static str,
        body: Bytes,
    ) -> Result<Bytes, CallError> {
        let request = target.request(Kind::Call, method, body);
        match target.exchange(request, self.timeout).await?.first {
            Reply::Done(answer) => Ok(answer),
            _ => Err(wire::unexpected()),
        }
    }
}

impl fmt::Debug for Callee {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let target = self.routing.as_ref().map(ToString::to_string);
        f.debug_struct("Callee").field("target", &target).field("timeout", &self.timeout).finish()
    }
}

impl Routing {
    async fn open_stream(
        &self,
        method: &'static str,
        body: Bytes,
        limit: Duration,
    ) -> Result<BoxStream<'static, Result<Bytes, CallError>>, CallError> {
        match self {
            Self::Internal(target) => target
                .exchange(target.request(Kind::Stream, method, body), limit)
                .await?
                .into_items(),
            Self::External(destination) => destination.stream(method, body, limit).await,
        }
    }
}

impl fmt::Display for Routing {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Internal(target) => target.fmt(f),
            Self::External(destination) => destination.fmt(f),
        }
    }
}

impl Target {
    pub(super) fn of_item<K: Key>(
        context: &Arc<Context>,
        key: &K,
        role: Role,
    ) -> Result<Self, CallError> {
        let key =
            quorate_codec::key::to_vec(key).map_err(|error| CallError::of_lookup(&error.into()))?;
        context
            .check_size("key", key.len(), MAX_KEY_BYTES)
            .map_err(|error| CallError::refused(CallErrorKind::Invalid, error.to_string()))?;
        Ok(Self::Item { context: context.clone(), key: key.into(), role })
    }

    /// `None` unless this instance is the callee, and is ready.
    pub(super) fn admit_here(&self, kind: Kind, method: &str) -> Option<(Arc<Handler>, Admission)> {
        match self {
            Self::Item { context, key, role } => {
                let grant = context.own_grant(key, *role)?;
                if *role == Role::Replica && !context.is_first_owner(key, &grant) {
                    return None;
                }
                let handler = context.methods.get(kind, method.as_bytes()).ok()?;
                let origin = if kind == Kind::Call { Origin::current() } else { Origin::Outside };
                let admission = Admission::of_item(&grant, &handler, origin).ok()?;
                Some((handler, admission))
            }
            Self::Instance { instance, name } => {
                if *name != instance.options.info.name || instance.endpoint.check_open().is_err() {
                    return None;
                }
                let handler = instance.endpoint.methods.get(kind, method.as_bytes()).ok()?;
                Some((handler, Admission::OF_INSTANCE))
            }
        }
    }
}
