//! The handlers of a placement or of an instance, without their types.

use super::admission::Admission;
use super::relays::Relayed;
use super::streams::Responder;
use super::wire::{self, Kind};
use super::{CallError, CallErrorKind};
use bytes::Bytes;
use futures::FutureExt;
use futures::future::BoxFuture;
use quorate_seams::sync::RwLock;
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::any::{Any, TypeId};
use std::collections::BTreeMap;
use std::sync::{Arc, Weak};
use tokio::sync::mpsc;

/// Each handler is owned by what the application has got for it.
#[derive(Default)]
pub(crate) struct Methods(RwLock<BTreeMap<&'static [u8], ByKind>>);

type ByKind = BTreeMap<Kind, Weak<Handler>>;

pub(super) struct Handler {
    pub(super) kind: Kind,
    pub(super) name: &'static str,
    /// The type and the name of the state that it needs; `None` for a handler of an instance.
    pub(super) state: Option<(TypeId, &'static str)>,
    pub(super) run: Box<Run>,
    /// An `Arc<Direct<Q, A>>`, for a call from this instance.
    pub(super) direct: Option<Box<dyn Any + Send + Sync>>,
}

/// Takes an encoded request, and returns the encoded answer.
type Run =
    dyn Fn(Admission, Bytes, Pipes) -> BoxFuture<'static, Result<Bytes, CallError>> + Send + Sync;
pub(super) type Direct<Q, A> =
    dyn Fn(&Admission, Q) -> BoxFuture<'static, Result<A, CallError>> + Send + Sync;

/// What connects the handler of a stream with its caller.
#[derive(Default)]
pub(super) struct Pipes {
    pub(super) replies: Option<mpsc::Sender<wire::Reply>>,
    #[cfg_attr(not(feature = "http"), allow(dead_code, reason = "only the layer relays requests"))]
    pub(super) relayed: Option<Relayed>,
}

impl Methods {
    /// Replaces any handler of the same kind and name.
    pub(super) fn add(&self, handler: Handler) -> Arc<Handler> {
        let handler = Arc::new(handler);
        let mut methods = self.0.write();
        methods
            .entry(handler.name.as_bytes())
            .or_default()
            .insert(handler.kind, Arc::downgrade(&handler));
        handler
    }

    pub(super) fn get(&self, kind: Kind, name: &[u8]) -> Result<Arc<Handler>, CallError> {
        let handler = self.0.read().get(name).and_then(|kinds| kinds.get(&kind)?.upgrade());
        handler.ok_or_else(|| {
            // A server adds its layers when it starts, and drops them before the instance stops.
            if kind == Kind::Http {
                return CallError::unavailable("it has no service behind a layer of this name");
            }
            let reason = "it has no handler for this method: it may run an earlier release";
            CallError::refused(CallErrorKind::UnknownMethod, reason)
        })
    }
}

impl Handler {
    pub(super) fn of_call<Q, A>(name: &'static str, direct: Arc<Direct<Q, A>>) -> Self
    where
        Q: DeserializeOwned + Send + 'static,
        A: Serialize + DeserializeOwned + Send + 'static,
    {
        let handle = direct.clone();
        let run = move |admission: Admission, request: Bytes, _: Pipes| {
            let handle = handle.clone();
            async move {
                let request = wire::decode_request(&request)?;
                wire::encode_answer(&admission.run(|| handle(&admission, request)).await?)
            }
            .boxed()
        };
        Self {
            kind: Kind::Call,
            name,
            state: None,
            run: Box::new(run),
            direct: Some(Box::new(direct)),
        }
    }

    pub(super) fn of_stream<Q, A>(
        name: &'static str,
        handle: Arc<Direct<(Q, Responder<A>), ()>>,
    ) -> Self
    where
        Q: DeserializeOwned + Send + 'static,
        A: Send + 'static,
    {
        let run = move |admission: Admission, request: Bytes, pipes: Pipes| {
            let handle = handle.clone();
            async move {
                let request = wire::decode_request(&request)?;
                let responder = Responder::new(pipes.accept().await?);
                admission.run_until_revoked(|| handle(&admission, (request, responder))).await?;
                Ok(Bytes::new())
            }
            .boxed()
        };
        Self { kind: Kind::Stream, name, state: None, run: Box::new(run), direct: None }
    }

    pub(super) fn with_state<S: 'static>(self) -> Self {
        Self { state: Some((TypeId::of::<S>(), std::any::type_name::<S>())), ..self }
    }
}

impl Pipes {
    /// Tells the caller that its stream has begun, and returns the way for further replies.
    pub(super) async fn accept(&self) -> Result<mpsc::Sender<wire::Reply>, CallError> {
        let replies = self.replies.clone().ok_or_else(wire::unexpected)?;
        replies.send(wire::Reply::Accepted).await.map_err(|_| wire::unexpected())?;
        Ok(replies)
    }
}
