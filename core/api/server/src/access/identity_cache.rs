//! The user of a connection's latest request, so that the next one with the same credentials verifies and reads nothing.
//!
//! Invariant: it is reused only while its [`Validity`] holds. Like a decision of RBAC, it takes into account every change
//! that this server's member of the store had when the request came. A remote store cannot confirm that, so nothing is
//! reused with one.

use super::{Access, Credentials, User, Validity};
use crate::protocol::response::Failure;
use quorate_resources::{Objects, RangeWatcher};
use quorate_seams::sync::Mutex;
use quorate_store::KeyRange;
use quorate_types::Revision;
use std::ops::Range;

/// In seconds; as long as Kubernetes caches a token. It bounds what a member that is cut off can miss.
const MAX_AGE: i64 = 10;

#[derive(Debug, Default)]
pub(crate) struct IdentityCache(Mutex<State>);

#[derive(Debug, Default)]
enum State {
    #[default]
    Empty,
    Known(Box<Identity>),
    RemoteStore,
}

#[derive(Debug)]
struct Identity {
    credentials: Credentials,
    user: User,
    validity: Validity,
    /// The seconds of the wall clock in which it may be reused.
    seconds: Range<i64>,
    /// The store's revision before the credentials were verified.
    revision: Revision,
    /// One for each key of the validity.
    watchers: Vec<RangeWatcher>,
}

impl IdentityCache {
    /// Like [`Access::identify`].
    pub(crate) async fn identify(
        &self,
        access: &Access,
        objects: &Objects,
        credentials: &Credentials,
    ) -> Result<(User, Validity), Failure> {
        let store = objects.store();
        let (now, revision) = (objects.seams().clock.wall().as_secs(), store.status().revision);
        let is_remote = match &*self.0.lock() {
            State::Known(known) if known.holds(credentials, now, revision) => {
                return Ok((known.user.clone(), known.validity.clone()));
            }
            state => matches!(state, State::RemoteStore),
        };
        let (user, validity) = access.identify(credentials).await?;
        if let Some(until) = validity.reusable_until().filter(|_| !is_remote) {
            let keys = validity.keys.iter().map(|key| KeyRange::Key(key.clone().into()));
            let watchers: Vec<_> = keys.map(RangeWatcher::new).collect();
            watchers.iter().for_each(|watcher| watcher.follow(store, revision));
            *self.0.lock() = match watchers.iter().any(RangeWatcher::is_remote) {
                true => State::RemoteStore,
                false => State::Known(Box::new(Identity {
                    credentials: credentials.clone(),
                    user: user.clone(),
                    validity: validity.clone(),
                    seconds: now..until.min(now.saturating_add(MAX_AGE)),
                    revision,
                    watchers,
                })),
            };
        }
        Ok((user, validity))
    }
}

impl Identity {
    fn holds(&self, credentials: &Credentials, now: i64, revision: Revision) -> bool {
        self.seconds.contains(&now)
            && self.credentials.are_same(credentials)
            && self.watchers.iter().all(|it| it.unchanged_until(self.revision, revision).is_some())
    }
}
