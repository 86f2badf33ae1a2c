//! The user of a connection's latest request, so that the next one with the same credentials parses, verifies and reads
//! nothing.
//!
//! Invariant: it is reused only while its [`Validity`] holds. Like a decision of RBAC, it takes into account every change
//! that this server's member of the store had when the request came. A remote store cannot confirm that, so nothing is
//! reused with one.

use super::credentials::{authorization, certificates};
use super::rbac::LastGrant;
use super::{Access, Credentials, User, Validity};
use crate::protocol::response::Failure;
use hyper::http::request::Parts;
use quorate_resources::{Objects, RangeWatcher};
use quorate_seams::sync::Mutex;
use quorate_store::KeyRange;
use quorate_types::Revision;
use std::ops::Range;
use std::sync::Arc;

/// In seconds; as long as Kubernetes caches a token. It bounds what a member that is cut off can miss.
const MAX_AGE: i64 = 10;

/// A user, and how it was authenticated.
#[derive(Debug, Default)]
pub(crate) struct Identity {
    pub(crate) credentials: Credentials,
    pub(crate) user: Arc<User>,
    pub(crate) validity: Validity,
    pub(crate) grant: LastGrant,
}

impl Identity {
    pub(crate) async fn verify(
        access: &Access,
        credentials: Credentials,
    ) -> Result<Arc<Self>, Failure> {
        let (user, validity) = access.identify(&credentials).await?;
        Ok(Arc::new(Self { credentials, user: user.into(), validity, grant: LastGrant::default() }))
    }
}

#[derive(Default)]
pub(crate) struct IdentityCache(Mutex<State>);

/// The header is secret.
impl std::fmt::Debug for IdentityCache {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("IdentityCache")
    }
}

#[derive(Default)]
enum State {
    #[default]
    Empty,
    Known(Entry),
    RemoteStore,
}

struct Entry {
    identity: Arc<Identity>,
    authorization: Box<[u8]>,
    /// The seconds of the wall clock in which it may be reused.
    seconds: Range<i64>,
    /// The store's revision before the credentials were verified.
    revision: Revision,
    /// One for each key of the validity.
    watchers: Vec<RangeWatcher>,
}

impl IdentityCache {
    /// The identity of the previous request, if it holds for this one.
    pub(crate) fn get(&self, objects: &Objects, head: &Parts) -> Option<Arc<Identity>> {
        let State::Known(known) = &*self.0.lock() else { return None };
        let revision = objects.store().status().revision;
        let holds = known.seconds.contains(&objects.seams().clock.wall().as_secs())
            && constant_time_eq(&known.authorization, authorization(head))
            && known.identity.credentials.certificates == certificates(head)
            && known
                .watchers
                .iter()
                .all(|it| it.unchanged_until(known.revision, revision).is_some());
        holds.then(|| Arc::clone(&known.identity))
    }

    /// Like [`Identity::verify`], and keeps the result.
    pub(crate) async fn verify(
        &self,
        access: &Access,
        objects: &Objects,
        head: &Parts,
    ) -> Result<Arc<Identity>, Failure> {
        let store = objects.store();
        let (now, revision) = (objects.seams().clock.wall().as_secs(), store.status().revision);
        let identity = Identity::verify(access, Credentials::of(head)).await?;
        let is_remote = matches!(*self.0.lock(), State::RemoteStore);
        if let Some(until) = identity.validity.reusable_until().filter(|_| !is_remote) {
            let keys = identity.validity.keys.iter().map(|key| KeyRange::Key(key.clone().into()));
            let watchers: Vec<_> = keys.map(RangeWatcher::new).collect();
            watchers.iter().for_each(|watcher| watcher.follow(store, revision));
            *self.0.lock() = match watchers.iter().any(RangeWatcher::is_remote) {
                true => State::RemoteStore,
                false => State::Known(Entry {
                    identity: Arc::clone(&identity),
                    authorization: authorization(head).into(),
                    seconds: now..until.min(now.saturating_add(MAX_AGE)),
                    revision,
                    watchers,
                }),
            };
        }
        Ok(identity)
    }
}

/// Behind a proxy several users share a connection, so the time must not tell where two tokens differ.
fn constant_time_eq(one: &[u8], other: &[u8]) -> bool {
    let ((a, a_rest), (b, b_rest)) = (one.as_chunks(), other.as_chunks());
    let words = a.iter().zip(b).map(|(a, b)| u128::from_ne_bytes(*a) ^ u128::from_ne_bytes(*b));
    let rest = a_rest.iter().zip(b_rest).map(|(a, b)| u128::from(a ^ b));
    let difference = words.chain(rest).fold(0, |all, one| all | one);
    one.len() == other.len() && std::hint::black_box(difference) == 0
}
