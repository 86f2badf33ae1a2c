//! The caller's side: finds the callee, and looks again for as long as the request has not been taken.

use super::budget::Share;
use super::wire::{self, Kind, Reply, Request, Role};
use super::{CallError, CallErrorKind, Origin};
use crate::context::Context;
use crate::follow::until;
use crate::instance::Instance;
use crate::view::View;
use crate::{Error, InstanceInfo, Owner};
use bytes::Bytes;
use futures::stream::{self, BoxStream, StreamExt};
use quorate_seams::{Backoff, Monotonic, timeout};
use quorate_types::LeaseId;
use std::fmt;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

/// The pause between two attempts, unless the owners change.
pub(super) const BACKOFF: Backoff =
    Backoff { base: Duration::from_millis(1), limit: Duration::from_millis(250) };
/// How long replies may still arrive from an instance whose lease has ended.
const LINGER: Duration = Duration::from_secs(1);

#[derive(Clone)]
pub(super) enum Target {
    Item { context: Arc<Context>, key: Bytes, role: Role },
    Instance { instance: Arc<Instance>, name: String },
}

/// An instance to which a request is sent. It may be this one.
#[derive(Clone)]
pub(super) struct Peer {
    instance: Arc<Instance>,
    info: Arc<InstanceInfo>,
    lease: LeaseId,
    is_local: bool,
}

/// A request that an instance has taken.
pub(super) struct Exchange {
    pub(super) peer: Peer,
    pub(super) first: Reply,
    rest: BoxStream<'static, Reply>,
    share: Share,
}

/// The search for the callee of one request.
struct Route<'a> {
    target: &'a Target,
    deadline: Monotonic,
    /// The owners as of the last attempt.
    owners: Vec<Owner>,
    /// Attempts since the owners have changed.
    failures: u32,
}

impl Target {
    pub(super) fn instance(&self) -> &Arc<Instance> {
        match self {
            Self::Item { context, .. } => &context.instance,
            Self::Instance { instance, .. } => instance,
        }
    }

    pub(super) fn placement(&self) -> Option<&str> {
        match self {
            Self::Item { context, .. } => Some(&context.name),
            Self::Instance { .. } => None,
        }
    }

    pub(super) fn request(&self, kind: Kind, method: &'static str, body: Bytes) -> Request {
        let (role, scope, key) = match self {
            Self::Item { context, key, role } => (*role, &*context.name, key.clone()),
            Self::Instance { name, .. } => (Role::Instance, &**name, Bytes::new()),
        };
        let propagator = self.instance().options.propagator.as_ref();
        Request {
            role,
            scope: Bytes::copy_from_slice(scope.as_bytes()),
            key,
            method: method.into(),
            trace: propagator.map(super::Propagator::encode).unwrap_or_default(),
            ..Request::control(kind, 0, body)
        }
    }

    /// The instances to which a call would go now: one, unless any replica will do.
    pub(super) async fn callees(
        &self,
        limit: Duration,
    ) -> Result<Vec<Arc<InstanceInfo>>, CallError> {
        let deadline = self.instance().clock().now() + limit;
        let mut route = Route { target: self, deadline, owners: Vec::new(), failures: 0 };
        let chosen = route.find_peer().await?;
        if matches!(self, Self::Item { role: Role::AnyReplica, .. }) {
            return Ok(route.owners.into_iter().map(|owner| owner.instance).collect());
        }
        Ok(vec![chosen.info])
    }

    /// Sends a request until an instance takes it, and waits for the first reply.
    pub(super) fn exchange(
        &self,
        request: Request,
        limit: Duration,
    ) -> impl Future<Output = Result<Exchange, CallError>> {
        self.exchange_with(request, limit, |_| {})
    }

    /// As [`Self::exchange`], and `prepare` may change the request before each attempt.
    pub(super) async fn exchange_with(
        &self,
        mut request: Request,
        limit: Duration,
        mut prepare: impl FnMut(&mut Request),
    ) -> Result<Exchange, CallError> {
        let Instance { endpoint, options, .. } = &**self.instance();
        let clock = &*options.clock;
        let budgets = &endpoint.outgoing;
        let budget = if request.kind == Kind::Call { &budgets.calls } else { &budgets.streams };
        let share = budget.take(request.body.len())?;
        let mut route =
            Route { target: self, deadline: clock.now() + limit, owners: Vec::new(), failures: 0 };
        loop {
            endpoint.check_open()?;
            let error = match route.find_peer().await {
                Ok(peer) => {
                    prepare(&mut request);
                    request.timeout = route.deadline - clock.now();
                    if request.kind == Kind::Call {
                        request.origin = Origin::current();
                    }
                    let mut rest = peer.send(&request);
                    match timeout(clock, request.timeout, peer.next(&mut rest)).await {
                        Some(Reply::Failed(error)) => peer.blame(error),
                        Some(first) => return Ok(Exchange { peer, first, rest, share }),
                        None => {
                            let reason = format!("no answer within {limit:?}");
                            peer.blame(CallError::begun(CallErrorKind::Timeout, reason))
                        }
                    }
                }
                Err(error) => error,
            };
            if !error.is_misdirected() {
                return Err(error);
            }
            if !route.pause().await {
                return Err(error.within(format_args!("nobody has taken it within {limit:?}")));
            }
        }
    }
}

impl fmt::Display for Target {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Item { context, key, .. } => {
                write!(f, "item {} of placement {}", context.item_type.describe(key), context.name)
            }
            Self::Instance { name, .. } => write!(f, "instance {name}"),
        }
    }
}

impl Route<'_> {
    /// It uses the view even if that is out of date, because the callee checks its grant.
    async fn find_peer(&mut self) -> Result<Peer, CallError> {
        let instance = self.target.instance();
        let (info, lease) = match self.target {
            Target::Item { context, key, role } => {
                self.owners =
                    self.look_up(context, key).await.map_err(|it| CallError::of_lookup(&it))?;
                let owner =
                    self.choose(*role).ok_or_else(|| CallError::unavailable("it has no owner"))?;
                (owner.instance.clone(), owner.lease)
            }
            Target::Instance { name, .. } => {
                let state = instance.state.borrow();
                let newest = state.instances.named(name).max_by_key(|record| record.created);
                let record =
                    newest.ok_or_else(|| CallError::unavailable("no such instance is running"))?;
                (record.info.clone(), record.lease)
            }
        };
        let state = instance.state.borrow();
        let is_local = state.lease.as_ref().is_some_and(|own| own.id == lease);
        let peer = Peer { instance: instance.clone(), info, lease, is_local };
        if is_local || (state.callees.contains(&lease) && instance.options.transport.is_some()) {
            return Ok(peer);
        }
        if state.instances.get(lease).is_none() {
            return Err(peer.blame(CallError::unavailable("it is not running")));
        }
        let reason = "it takes no calls: it belongs to a Cluster, or runs a release of Quorate older than 0.5";
        Err(peer.blame(CallError::refused(CallErrorKind::UnknownMethod, reason)))
    }

    async fn look_up(&self, context: &Context, key: &[u8]) -> Result<Vec<Owner>, Error> {
        context.check_shape(&context.view.borrow())?;
        if let Some(owners) = context.view.borrow().owners_of(key) {
            return Ok(owners);
        }
        let clock = context.instance.clock();
        let caught_up =
            timeout(clock, self.deadline - clock.now(), Box::pin(context.catch_up(key)));
        caught_up.await.ok_or(Error::Stale { source: None })??;
        Ok(context.view.borrow().owners_of(key).unwrap_or_default())
    }

    fn choose(&self, role: Role) -> Option<&Owner> {
        if role == Role::Primary {
            return self.owners.first().filter(|owner| owner.is_primary());
        }
        if role == Role::Replica || self.owners.is_empty() {
            return self.owners.first();
        }
        let instance = self.target.instance();
        let own = self.owners.iter().find(|it| it.name() == instance.options.info.name);
        let turn = instance.endpoint.turn.fetch_add(1, Ordering::Relaxed);
        if own.is_some() && self.failures == 0 {
            return own;
        }
        self.owners.get(turn % self.owners.len())
    }

    /// Waits before the next attempt. Returns whether there is time for one.
    async fn pause(&mut self) -> bool {
        let clock = self.target.instance().clock();
        self.failures = self.failures.saturating_add(1);
        let pause = BACKOFF.ceiling(self.failures).min(self.deadline - clock.now());
        let changed = async {
            let Target::Item { context, key, .. } = self.target else {
                return std::future::pending().await;
            };
            let has_changed = |view: &View| view.owners_of(key).unwrap_or_default() != self.owners;
            until(&context.view, has_changed).await;
        };
        if timeout(clock, pause, changed).await.is_some() {
            self.failures = 0;
        }
        clock.now() < self.deadline
    }
}

impl Peer {
    pub(super) fn send(&self, request: &Request) -> BoxStream<'static, Reply> {
        if !self.is_local
            && let Some(transport) = &self.instance.options.transport
        {
            transport.send(&self.info.address, request.encode()).map(Reply::of_transport).boxed()
        } else {
            self.instance.clone().answer(request.encode())
        }
    }

    /// The next reply. A connection to a paused or vanished machine may stay open for long, so its lease counts too.
    pub(super) async fn next(&self, replies: &mut BoxStream<'static, Reply>) -> Reply {
        let gone = async {
            let state = &self.instance.state;
            until(state, |it| it.is_stopped || it.instances.get(self.lease).is_none()).await;
            self.instance.clock().sleep(LINGER).await;
        };
        let reply = tokio::select! {
            biased;
            reply = replies.next() => reply,
            () = gone => None,
        };
        reply.unwrap_or_else(|| {
            Reply::Failed(CallError::begun(
                CallErrorKind::Lost,
                "it has stopped, or lost its lease",
            ))
        })
    }

    pub(super) fn blame(&self, error: CallError) -> CallError {
        error.within(format_args!("on {}", self.info.name))
    }
}

impl Exchange {
    /// The items of a stream that has been accepted.
    pub(super) fn into_items(
        self,
    ) -> Result<BoxStream<'static, Result<Bytes, CallError>>, CallError> {
        let Self { peer, first: Reply::Accepted, rest, share } = self else {
            return Err(wire::unexpected());
        };
        let items = stream::unfold(Some((peer, rest, share)), async |open| {
            let (peer, mut rest, share) = open?;
            let error = match peer.next(&mut rest).await {
                Reply::Item(item) => return Some((Ok(item), Some((peer, rest, share)))),
                Reply::Done(_) => return None,
                Reply::Failed(error) => error,
                Reply::Accepted => wire::unexpected(),
            };
            Some((Err(peer.blame(error)), None))
        });
        Ok(items.boxed())
    }
}
