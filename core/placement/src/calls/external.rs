//! Calls from an external client, which asks an instance where the callee is, and then calls the callee directly.
//!
//! Invariant: a location is only a guess. The callee checks its grant, and a request that it refuses is sent again.

use super::locate::Location;
use super::route::BACKOFF;
use super::wire::{self, Kind, Reply, Request, Role};
use super::{CallError, CallErrorKind, Callee, Transport};
use bytes::Bytes;
use futures::stream::{self, BoxStream, StreamExt};
use quorate_codec::shape::KeyType;
use quorate_codec::{Key, key};
use quorate_seams::sync::Mutex;
use quorate_seams::{Monotonic, SharedClock, timeout};
use std::any::TypeId;
use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

/// How long a location is used. That bounds how long calls go to a replica that is no longer the first.
const LOCATION_LIFETIME: Duration = Duration::from_secs(2);
/// With so many locations, all are forgotten.
const MAX_LOCATIONS: usize = 65_536;
/// How long an instance has to answer with a location, before the next one is asked.
const LOCATE_TIMEOUT: Duration = Duration::from_secs(2);

/// The addresses of instances.
type Contacts = dyn Fn() -> Vec<String> + Send + Sync;

/// Addresses the calls of a program that is not an instance.
#[doc(hidden)]
pub struct ExternalClient {
    transport: Arc<dyn Transport>,
    contacts: Box<Contacts>,
    clock: SharedClock,
    /// Each with the time at which it expires.
    locations: Mutex<BTreeMap<LocationKey, (Arc<Location>, Monotonic)>>,
    /// Chooses the contact that is asked. It moves on when one fails.
    contact_index: AtomicUsize,
    /// Spreads calls over the replicas of an item.
    turn: AtomicUsize,
}

/// Whom a call is for.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct LocationKey {
    role: Role,
    scope: Bytes,
    key: Bytes,
    key_type: TypeId,
}

#[derive(Clone)]
pub(super) struct Destination {
    client: Arc<ExternalClient>,
    question: LocationKey,
    key_type: fn() -> KeyType,
    describe_key: fn(&[u8]) -> String,
}

impl ExternalClient {
    /// It asks the instances at `contacts` for locations.
    pub fn new(
        transport: Arc<dyn Transport>,
        contacts: impl Fn() -> Vec<String> + Send + Sync + 'static,
        clock: SharedClock,
    ) -> Arc<Self> {
        Arc::new(Self {
            transport,
            contacts: Box::new(contacts),
            clock,
            locations: Mutex::default(),
            contact_index: AtomicUsize::new(0),
            turn: AtomicUsize::new(0),
        })
    }

    /// As [`crate::Placement::to`].
    pub fn to_owner<K: Key>(self: &Arc<Self>, placement: &str, key: &K) -> Callee {
        self.callee(Role::Replica, placement, key)
    }

    /// As [`crate::Placement::to_any_replica`].
    pub fn to_any_replica<K: Key>(self: &Arc<Self>, placement: &str, key: &K) -> Callee {
        self.callee(Role::AnyReplica, placement, key)
    }

    /// Addresses calls to the instance of this name.
    pub fn to_instance(self: &Arc<Self>, name: &str) -> Callee {
        self.callee(Role::Instance, name, &())
    }

    fn callee<K: Key>(self: &Arc<Self>, role: Role, scope: &str, key: &K) -> Callee {
        let destination = key::to_vec(key).map(|key| Destination {
            client: Arc::clone(self),
            question: LocationKey {
                role,
                scope: Bytes::copy_from_slice(scope.as_bytes()),
                key: key.into(),
                key_type: TypeId::of::<K>(),
            },
            key_type: KeyType::of::<K>,
            describe_key: |key| {
                key::from_slice::<K>(key).map(|key| format!("{key:?}")).unwrap_or_default()
            },
        });
        Callee::from_outside(destination.map_err(|error| CallError::of_lookup(&error.into())))
    }

    fn send(&self, address: &str, request: &Request) -> BoxStream<'static, Reply> {
        self.transport.send(address, request.encode()).map(Reply::of_transport).boxed()
    }

    /// The first reply, unless that is a failure.
    async fn first(
        &self,
        replies: &mut BoxStream<'static, Reply>,
        limit: Duration,
    ) -> Result<Reply, CallError> {
        match timeout(&*self.clock, limit, replies.next()).await {
            Some(Some(Reply::Failed(error))) => Err(error),
            Some(Some(reply)) => Ok(reply),
            Some(None) => Err(stopped()),
            None => Err(CallError::begun(CallErrorKind::Timeout, "no answer before the deadline")),
        }
    }
}

impl fmt::Debug for ExternalClient {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ExternalClient").finish_non_exhaustive()
    }
}

impl Destination {
    pub(super) async fn call(
        &self,
        method: &'static str,
        body: Bytes,
        limit: Duration,
    ) -> Result<Bytes, CallError> {
        match self.exchange(Kind::Call, method, body, limit).await? {
            (Reply::Done(answer), _) => Ok(answer),
            _ => Err(wire::unexpected()),
        }
    }

    pub(super) async fn stream(
        &self,
        method: &'static str,
        body: Bytes,
        limit: Duration,
    ) -> Result<BoxStream<'static, Result<Bytes, CallError>>, CallError> {
        let (Reply::Accepted, rest) = self.exchange(Kind::Stream, method, body, limit).await?
        else {
            return Err(wire::unexpected());
        };
        let items = stream::unfold(Some(rest), async |open| {
            let mut rest = open?;
            let error = match rest.next().await {
                Some(Reply::Item(item)) => return Some((Ok(item), Some(rest))),
                Some(Reply::Done(_)) => return None,
                Some(Reply::Failed(error)) => error,
                Some(Reply::Accepted) => wire::unexpected(),
                None => stopped(),
            };
            Some((Err(error), None))
        });
        Ok(items.boxed())
    }

    /// Sends a request until an instance takes it. Returns the first reply, and the others.
    async fn exchange(
        &self,
        kind: Kind,
        method: &'static str,
        body: Bytes,
        limit: Duration,
    ) -> Result<(Reply, BoxStream<'static, Reply>), CallError> {
        let clock = &*self.client.clock;
        let deadline = clock.now() + limit;
        let mut request = Request { method: method.into(), ..self.request(kind, body) };
        let mut failures = 0_u32;
        loop {
            let error = match self.attempt(&mut request, deadline).await {
                Ok(replies) => return Ok(replies),
                Err(error) => error,
            };
            if error.is_transient_if_idempotent() {
                self.client.locations.lock().remove(&self.question);
            }
            if !error.is_misdirected() {
                return Err(error);
            }
            failures = failures.saturating_add(1);
            clock.sleep(BACKOFF.ceiling(failures).min(deadline - clock.now())).await;
            if clock.now() >= deadline {
                return Err(error.within(format_args!("nobody has taken it within {limit:?}")));
            }
        }
    }

    async fn attempt(
        &self,
        request: &mut Request,
        deadline: Monotonic,
    ) -> Result<(Reply, BoxStream<'static, Reply>), CallError> {
        let client = &*self.client;
        let location = self.location(deadline).await?;
        let turn = client.turn.fetch_add(1, Ordering::Relaxed);
        let callee = location.callees.get(turn % location.callees.len().max(1));
        let (name, address) = callee.ok_or_else(wire::unexpected)?;
        request.key = location.key.clone().into();
        request.role = if location.is_for_primary { Role::Primary } else { self.question.role };
        request.timeout = deadline - client.clock.now();
        let mut replies = client.send(address, request);
        let first = client.first(&mut replies, request.timeout).await;
        Ok((first.map_err(|error| error.within(format_args!("on {name}")))?, replies))
    }

    async fn location(&self, deadline: Monotonic) -> Result<Arc<Location>, CallError> {
        let ExternalClient { locations, clock, contact_index, .. } = &*self.client;
        if let Some((location, expires)) = locations.lock().get(&self.question)
            && clock.now() < *expires
        {
            return Ok(Arc::clone(location));
        }
        let asked = contact_index.load(Ordering::Relaxed);
        let location = self.locate(asked, LOCATE_TIMEOUT.min(deadline - clock.now())).await;
        if location.as_ref().is_err_and(CallError::is_misdirected) {
            contact_index.store(asked.wrapping_add(1), Ordering::Relaxed);
        }
        let location = Arc::new(location?);
        let mut locations = locations.lock();
        if locations.len() >= MAX_LOCATIONS {
            locations.clear();
        }
        let expires = clock.now() + LOCATION_LIFETIME;
        locations.insert(self.question.clone(), (Arc::clone(&location), expires));
        Ok(location)
    }

    async fn locate(&self, contact_index: usize, limit: Duration) -> Result<Location, CallError> {
        let contacts = (self.client.contacts)();
        let address = contacts.get(contact_index % contacts.len().max(1));
        let address = address.ok_or_else(|| CallError::unavailable("no instance is known"))?;
        let key_type = Bytes::copy_from_slice((self.key_type)().record().as_bytes());
        let request = Request { timeout: limit, ..self.request(Kind::Locate, key_type) };
        let mut replies = self.client.send(address, &request);
        match self.client.first(&mut replies, limit).await {
            Ok(Reply::Done(location)) => wire::decode_answer(&location),
            Ok(_) => Err(wire::unexpected()),
            Err(error)
                if matches!(error.kind(), CallErrorKind::NotFound | CallErrorKind::Invalid) =>
            {
                Err(error)
            }
            // Whatever has become of the question, the call has not been sent.
            Err(error) => Err(CallError::unavailable(format!("asking {address}: {error}"))),
        }
    }

    fn request(&self, kind: Kind, body: Bytes) -> Request {
        let LocationKey { role, scope, key, .. } = self.question.clone();
        Request { role, scope, key, ..Request::control(kind, 0, body) }
    }
}

impl fmt::Display for Destination {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let LocationKey { role, scope, key, .. } = &self.question;
        let scope = String::from_utf8_lossy(scope);
        if *role == Role::Instance {
            return write!(f, "instance {scope}");
        }
        write!(f, "item {} of placement {scope}", (self.describe_key)(key))
    }
}

fn stopped() -> CallError {
    CallError::begun(CallErrorKind::Lost, "it has stopped")
}
