//! Shares streams among users: logs, sessions and connections to the pods of a node, or requests to an aggregated
//! server. A stream lasts as long as its client likes, so one that finds no room is refused and does not wait.
//!
//! Whoever may edit a namespace can create any number of service accounts, so streams count for a namespace as well as
//! for their user.
//!
//! Invariants: of the first three quarters of a limit, a user gets at most a third of what others leave, and a namespace
//! half; the last quarter is for those who have only a few streams.

use quorate_http::descriptors::open_files;
use quorate_seams::sync::Mutex;
use std::collections::BTreeMap;
use std::sync::Arc;
use thiserror::Error;

/// The most streams to one node or aggregated server.
const MAX_TO_TARGET: usize = 2048;
/// The most streams to all targets together.
const MAX_TO_ALL: usize = 16_384;
/// How many streams a user or namespace gets from the last quarter of a limit.
const FEW: usize = 4;

/// The open streams. Clones share them.
#[derive(Clone, Debug, Default)]
pub(crate) struct StreamTable(Arc<Mutex<State>>);

#[derive(Debug, Default)]
struct State {
    all: Counts,
    by_target: BTreeMap<String, Counts>,
}

#[derive(Debug, Default)]
struct Counts {
    total: usize,
    users: BTreeMap<String, usize>,
    namespaces: BTreeMap<String, usize>,
}

/// Whose stream it is, and where it leads.
#[derive(Clone, Debug)]
pub(crate) struct StreamKey {
    pub(crate) user: String,
    pub(crate) namespace: Option<String>,
    /// Such as `node "edge"`.
    pub(crate) target: String,
}

/// Where a user gets permits for further streams to a target.
#[derive(Clone, Debug)]
pub(crate) struct StreamShare {
    table: StreamTable,
    key: StreamKey,
}

/// The permit for a stream, released on drop.
#[derive(Debug)]
pub(crate) struct StreamPermit(StreamShare);

/// Why a stream is refused.
#[derive(Debug, Error)]
#[error(
    "too many open streams to {target}: {holder} has {held}, which is its share of the limit of {limit}"
)]
pub(crate) struct TooManyStreams {
    target: String,
    holder: String,
    held: usize,
    limit: usize,
}

impl Counts {
    fn check(&self, key: &StreamKey, target: &str, limit: usize) -> Result<(), TooManyStreams> {
        let free = (limit - limit / 4).saturating_sub(self.total);
        let user = ("user", Some(&key.user), &self.users, 2);
        let namespace = ("namespace", key.namespace.as_ref(), &self.namespaces, 1);
        for (kind, name, counts, weight) in [user, namespace] {
            let Some(name) = name else { continue };
            let held = counts.get(name).copied().unwrap_or(0);
            if self.total >= limit || (held >= FEW && held * weight >= free) {
                let (target, holder) = (target.to_owned(), format!("{kind} {name:?}"));
                return Err(TooManyStreams { target, holder, held, limit });
            }
        }
        Ok(())
    }

    fn change(&mut self, key: &StreamKey, by: isize) {
        self.total = self.total.saturating_add_signed(by);
        let user = (Some(&key.user), &mut self.users);
        for (name, counts) in [user, (key.namespace.as_ref(), &mut self.namespaces)] {
            let Some(name) = name else { continue };
            match counts.get(name).copied().unwrap_or(0).saturating_add_signed(by) {
                0 => counts.remove(name),
                held => counts.insert(name.clone(), held),
            };
        }
    }
}

impl State {
    fn change(&mut self, key: &StreamKey, by: isize) {
        self.all.change(key, by);
        let counts = self.by_target.entry(key.target.clone()).or_default();
        counts.change(key, by);
        if counts.total == 0 {
            self.by_target.remove(&key.target);
        }
    }
}

impl StreamTable {
    pub(crate) fn acquire(&self, key: StreamKey) -> Result<StreamPermit, TooManyStreams> {
        self.acquire_within(key, MAX_TO_ALL.min(open_files() / 2))
    }

    fn acquire_within(&self, key: StreamKey, all: usize) -> Result<StreamPermit, TooManyStreams> {
        let mut state = self.0.lock();
        if let Some(counts) = state.by_target.get(&key.target) {
            counts.check(&key, &key.target, MAX_TO_TARGET)?;
        }
        state.all.check(&key, "this API server", all)?;
        state.change(&key, 1);
        Ok(StreamPermit(StreamShare { table: self.clone(), key }))
    }
}

impl StreamPermit {
    pub(crate) fn share(&self) -> &StreamShare {
        &self.0
    }
}

impl StreamShare {
    pub(crate) fn acquire(&self) -> Result<StreamPermit, TooManyStreams> {
        self.table.acquire(self.key.clone())
    }
}

impl Drop for StreamPermit {
    fn drop(&mut self) {
        self.0.table.0.lock().change(&self.0.key, -1);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn key(user: &str, namespace: &str, target: &str) -> StreamKey {
        let namespace = Some(namespace.to_owned());
        StreamKey { user: user.to_owned(), namespace, target: target.to_owned() }
    }

    /// Opens streams until one is refused; returns them and the refusal.
    fn fill(table: &StreamTable, key: impl Fn(usize) -> StreamKey) -> (Vec<StreamPermit>, String) {
        let mut open = Vec::new();
        for number in 0..=MAX_TO_ALL {
            match table.acquire_within(key(number), MAX_TO_ALL) {
                Ok(permit) => open.push(permit),
                Err(refusal) => return (open, refusal.to_string()),
            }
        }
        panic!("none is refused");
    }

    #[test]
    fn a_user_leaves_room_for_others_of_the_same_namespace() {
        let table = StreamTable::default();
        let (open, refusal) = fill(&table, |_| key("eve", "red", "node a"));
        assert_eq!(
            refusal,
            "too many open streams to node a: user \"eve\" has 512, which is its share of the limit of 2048"
        );
        assert_eq!(fill(&table, |_| key("bob", "red", "node a")).0.len(), 256);
        assert_eq!(fill(&table, |_| key("eve", "red", "node b")).0.len(), 512);
        drop(open);
        let state = table.0.lock();
        assert!(state.by_target.is_empty() && state.all.users.is_empty());
        assert!(state.all.total == 0 && state.all.namespaces.is_empty());
    }

    #[test]
    fn further_accounts_get_a_namespace_no_more_streams() {
        let table = StreamTable::default();
        let (_open, refusal) = fill(&table, |number| key(&number.to_string(), "red", "node a"));
        assert!(refusal.contains("namespace \"red\" has 768"), "{refusal}");
        assert_eq!(fill(&table, |_| key("bob", "blue", "node a")).0.len(), 256);
    }

    #[test]
    fn a_newcomer_gets_streams_after_a_hundred_teams_have_taken_all_they_can() {
        let table = StreamTable::default();
        let team = |team: usize| {
            fill(&table, |number| key(&format!("{team}-{number}"), &team.to_string(), "node a")).0
        };
        let _open: Vec<_> = (0..100).map(team).collect();
        assert_eq!(fill(&table, |_| key("bob", "blue", "node a")).0.len(), FEW);
    }

    #[test]
    fn streams_are_bounded_whoever_opens_them_and_wherever_they_lead() {
        let table = StreamTable::default();
        let anybody =
            |number: usize, node: &str| key(&number.to_string(), &number.to_string(), node);
        assert_eq!(fill(&table, |number| anybody(number, "node a")).0.len(), MAX_TO_TARGET);
        assert_eq!(fill(&table, |number| anybody(number, &number.to_string())).0.len(), MAX_TO_ALL);
        let (_, refusal) = fill(&table, |number| key("eve", "red", &number.to_string()));
        assert!(refusal.contains("to this API server: user \"eve\" has 4096"), "{refusal}");
    }
}
