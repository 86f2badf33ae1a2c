//! The callee's side: takes requests from the transport, and runs each handler in a task.

use super::admission::{Admission, guarded};
use super::budget::Budgets;
use super::methods::{Handler, Methods, Pipes};
use super::pacer::Pacer;
use super::relays::Relays;
use super::wire::{Kind, Reply, Request, Role};
use super::{CallError, CallErrorKind, trace};
use crate::context::Context;
use crate::instance::Instance;
use bytes::Bytes;
use futures::future::join;
use futures::stream::{self, BoxStream};
use futures::{FutureExt, StreamExt};
use quorate_seams::sync::{Mutex, RwLock};
use quorate_seams::{Monotonic, timeout};
use std::any::Any;
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;
use tokio::sync::mpsc;
use tracing::{Instrument, Span};

/// With more calls or streams than this under way, further ones are sent at a pace.
const BURST: usize = 256;
/// A call that takes longer can afford to be paced.
const SLOW: Duration = Duration::from_micros(200);
/// How long a shutdown waits for the answers to calls that are under way.
const FINISH_TIMEOUT: Duration = Duration::from_secs(2);

/// What the calls of an instance share.
pub(crate) struct Endpoint {
    /// The handlers of calls to the instance itself.
    pub(super) methods: Methods,
    pub(super) incoming: Budgets,
    pub(super) outgoing: Budgets,
    pub(super) relays: Relays,
    /// Spreads calls over the replicas of an item.
    pub(super) turn: AtomicUsize,
    placements: RwLock<BTreeMap<Bytes, Weak<Context>>>,
    starting: Pacer,
    sending: Pacer,
    /// Whether the last call that ran in its caller's task took long.
    is_slow_here: AtomicBool,
    listener: Mutex<Option<Box<dyn Any + Send + Sync>>>,
    is_closed: AtomicBool,
}

impl Default for Endpoint {
    fn default() -> Self {
        Self {
            methods: Methods::default(),
            incoming: Budgets::new("incoming"),
            outgoing: Budgets::new("outgoing"),
            turn: AtomicUsize::new(0),
            placements: RwLock::default(),
            relays: Relays::default(),
            starting: Pacer::default(),
            sending: Pacer::default(),
            is_slow_here: AtomicBool::new(false),
            listener: Mutex::default(),
            is_closed: AtomicBool::new(false),
        }
    }
}

impl Endpoint {
    pub(crate) fn add_placement(&self, context: &Arc<Context>) {
        let name = Bytes::copy_from_slice(context.name.as_bytes());
        self.placements.write().insert(name, Arc::downgrade(context));
    }

    pub(super) fn placement(&self, name: &Bytes) -> Option<Arc<Context>> {
        self.placements.read().get(name)?.upgrade()
    }

    /// Ends the calls from other instances, and takes no more.
    pub(crate) fn close(&self) {
        self.is_closed.store(true, Ordering::Relaxed);
        let _listener = self.listener.lock().take();
    }

    /// Call it before the work of encoding and sending a request.
    pub(super) async fn pace(&self) {
        if self.outgoing.calls.count().max(self.outgoing.streams.count()) > BURST {
            self.sending.wait_for_turn().await;
        }
    }

    /// Call it before a handler may run in the caller's task. A loop of such calls would never give up its thread.
    pub(super) async fn pace_here(&self) {
        if self.is_slow_here.load(Ordering::Relaxed) {
            self.sending.wait_for_turn().await;
        } else {
            tokio::task::coop::consume_budget().await;
        }
    }

    /// Takes the time of a call that has run in its caller's task.
    pub(super) fn note_call_here(&self, took: Duration) {
        if self.is_slow_here.load(Ordering::Relaxed) != (took > SLOW) {
            self.is_slow_here.store(took > SLOW, Ordering::Relaxed);
        }
    }

    pub(super) fn check_open(&self) -> Result<(), CallError> {
        if self.is_closed.load(Ordering::Relaxed) {
            return Err(CallError::unavailable("the instance has stopped"));
        }
        Ok(())
    }
}

impl Instance {
    pub(crate) fn listen(self: &Arc<Self>) {
        let Some(transport) = &self.options.transport else { return };
        let instance = Arc::downgrade(self);
        let dispatch = move |request| match instance.upgrade() {
            Some(instance) => instance.answer(request).map(|reply| reply.encode()).boxed(),
            None => stream::empty().boxed(),
        };
        let listener = transport.listen(&self.options.info.address, Box::new(dispatch));
        *self.endpoint.listener.lock() = Some(listener);
    }

    pub(crate) async fn finish_calls(&self) {
        let Endpoint { incoming, relays, .. } = &self.endpoint;
        timeout(self.clock(), FINISH_TIMEOUT, join(incoming.calls.idle(), relays.idle())).await;
    }

    pub(crate) async fn finish_responses(&self) {
        self.endpoint.relays.close().await;
    }

    pub(super) fn answer(self: Arc<Self>, request: Bytes) -> BoxStream<'static, Reply> {
        let Some(request) = Request::decode(request) else {
            let reason = "it does not know this kind of request: it may run an earlier release";
            return only(Reply::Failed(CallError::refused(CallErrorKind::UnknownMethod, reason)));
        };
        match request.kind {
            Kind::Call => self.answer_call(request).map(Reply::of).into_stream().boxed(),
            Kind::Stream | Kind::Http => {
                let opened = self.open_stream(request);
                let refuse = |error| only(Reply::Failed(error));
                opened.map(move |replies| replies.unwrap_or_else(refuse)).flatten_stream().boxed()
            }
            Kind::Upload => {
                let upload =
                    async move { self.endpoint.relays.upload(request.id, request.body).await };
                upload.into_stream().boxed()
            }
            Kind::Dismiss => {
                self.endpoint.relays.dismiss(request.id);
                only(Reply::Done(Bytes::new()))
            }
            Kind::Locate => self.answer_locate(request).map(Reply::of).into_stream().boxed(),
            Kind::Link if self.has_lease(request.id) => {
                only(Reply::Accepted).chain(stream::pending()).boxed()
            }
            Kind::Link => only(Reply::Failed(CallError::unavailable("it has another lease"))),
        }
    }

    async fn answer_call(self: Arc<Self>, request: Request) -> Result<Bytes, CallError> {
        let _share = self.endpoint.incoming.calls.take(request.body.len())?;
        let deadline = self.clock().now() + request.timeout;
        let instance = self.clone();
        let call = Box::pin(async move {
            let handled = instance.handle(request, deadline, Pipes::default());
            let left = deadline - instance.clock().now();
            let late = || CallError::begun(CallErrorKind::Timeout, "the deadline has passed");
            timeout(instance.clock(), left, handled).await.unwrap_or_else(|| Err(late()))
        });
        self.endpoint.starting.spawn(call).await.join().await.unwrap_or_else(|| Err(dropped()))
    }

    async fn open_stream(
        self: Arc<Self>,
        request: Request,
    ) -> Result<BoxStream<'static, Reply>, CallError> {
        let share = self.endpoint.incoming.streams.take(request.body.len())?;
        let deadline = self.clock().now() + request.timeout;
        let (sender, replies) = mpsc::channel(1);
        let relayed = (request.kind == Kind::Http).then(|| self.endpoint.relays.open(request.id));
        let pipes = Pipes { replies: Some(sender.clone()), relayed };
        let instance = self.clone();
        let call = Box::pin(async move {
            let outcome = instance.handle(request, deadline, pipes).await;
            drop(sender.send(Reply::of(outcome)).await);
        });
        let task = self.endpoint.starting.spawn(call).await;
        let budget = self.endpoint.incoming.replies.clone();
        let replies = stream::unfold(Some((replies, budget, None, (task, share))), async |open| {
            let (mut replies, budget, unread, running) = open?;
            // The transport asks for the next reply once the last one is on its way.
            drop(unread);
            let reply = replies.recv().await.unwrap_or_else(|| Reply::Failed(dropped()));
            let unread = match &reply {
                Reply::Item(item) => match budget.take(item.len()) {
                    Ok(share) => Some(share),
                    Err(refusal) => {
                        let error = CallError::begun(CallErrorKind::Overloaded, refusal.message());
                        return Some((Reply::Failed(error), None));
                    }
                },
                Reply::Accepted => None,
                Reply::Done(_) | Reply::Failed(_) => return Some((reply, None)),
            };
            Some((reply, Some((replies, budget, unread, running))))
        });
        Ok(replies.boxed())
    }

    async fn handle(
        &self,
        request: Request,
        deadline: Monotonic,
        pipes: Pipes,
    ) -> Result<Bytes, CallError> {
        if self.clock().now() >= deadline {
            return Err(CallError::unavailable("the request has waited too long for its turn"));
        }
        let (handler, admission) = self.admit(&request)?;
        let Request { role, scope, trace, body, .. } = request;
        let placement = if role == Role::Instance { None } else { str::from_utf8(&scope).ok() };
        let span = trace::handler_span(placement, handler.name);
        let call = async {
            self.continue_trace(&span, trace);
            (handler.run)(admission, body, pipes).instrument(span.clone()).await
        };
        guarded(handler.name, call).await
    }

    fn admit(&self, request: &Request) -> Result<(Arc<Handler>, Admission), CallError> {
        let Request { kind, role, scope, key, method, .. } = request;
        self.endpoint.check_open()?;
        if *role == Role::Instance {
            if *scope != self.options.info.name {
                return Err(CallError::unavailable("another instance has taken its address"));
            }
            return Ok((self.endpoint.methods.get(*kind, method)?, Admission::OF_INSTANCE));
        }
        let context = self.endpoint.placement(scope);
        let owned = context.and_then(|context| Some((context.own_grant(key, *role)?, context)));
        let (grant, context) =
            owned.ok_or_else(|| CallError::unavailable("its task has not acquired the item"))?;
        let handler = match context.methods.get(*kind, method) {
            // The handlers are dropped with the `Serving`, which also ends the grants.
            Err(_) if context.view.borrow().handler.is_none() => {
                return Err(CallError::unavailable("it has stopped serving"));
            }
            handler => handler?,
        };
        let admission = Admission::of_item(&grant, &handler, request.origin)?;
        Ok((handler, admission))
    }

    fn continue_trace(&self, span: &Span, context: Bytes) {
        if let Some(propagator) = &self.options.propagator
            && !context.is_empty()
        {
            propagator.set_parent(span, context);
        }
    }

    fn has_lease(&self, id: u64) -> bool {
        self.state.borrow().lease.as_ref().is_some_and(|lease| lease.id.0.cast_unsigned() == id)
    }
}

fn only(reply: Reply) -> BoxStream<'static, Reply> {
    stream::iter([reply]).boxed()
}

/// Only the destructor of a handler can panic outside of its guard.
fn dropped() -> CallError {
    CallError::begun(CallErrorKind::Failed, "the handler's task has ended without an answer")
}
