//! Deduplication of commands with a request id: a retry gets the outcome of the first attempt.
//!
//! The outcomes are keys beside the state. Rejections are remembered, too: otherwise a delayed copy
//! of a rejected command could still be accepted.
//!
//! The order of the requests is kept in a ring, whose size all releases know. A machine that
//! remembers another number has a queue instead. When the number changes, the requests in the
//! structure that is no longer used expire along with the others.
//!
//! Invariant: a request is never applied twice. One that is older than the newest forgotten request
//! may have been forgotten itself, and is refused.

use crate::large_answers;
use crate::source::{Source, Writes};
use crate::span::{Direction, Span, join, prefixed};
use crate::wire::{Kind, Outcome};
use bytes::Bytes;
use quorate_types::Revision;
use quorate_types::limits::{self, MAX_TXN_OPS, REQUEST_WINDOW};
use serde::{Deserialize, Serialize};

/// The most requests that one command forgets of the queue, and of the ring, after the window has shrunk.
const MAX_EXPIRED: usize = 32;

/// The id of a command for [`crate::Client::execute_once`], from [`crate::Client::request_id`].
/// Store it or pass it on if another process may have to retry.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
pub struct RequestId {
    pub(crate) random: u128,
    /// A revision of the store before the first attempt.
    pub(crate) created: Revision,
}

impl From<RequestId> for String {
    fn from(id: RequestId) -> Self {
        format!("{:032x}-{}", id.random, id.created.0)
    }
}

impl TryFrom<String> for RequestId {
    type Error = std::num::ParseIntError;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        let (random, created) = text.split_once('-').unwrap_or_default();
        Ok(Self { random: u128::from_str_radix(random, 16)?, created: Revision(created.parse()?) })
    }
}

/// The remembered requests of a machine.
pub(crate) struct Requests<'a> {
    source: &'a dyn Source,
    root: &'a str,
    /// How many have ever been remembered.
    count: u64,
    /// The revision at which the newest forgotten one was applied.
    forgotten: i64,
}

impl<'a> Requests<'a> {
    pub(crate) fn read(source: &'a dyn Source, root: &'a str) -> Self {
        let stored = source.get(format!("{root}requests/ring").as_bytes());
        let ring = stored.and_then(|json| serde_json::from_slice(&json).ok());
        let (count, forgotten) = ring.unwrap_or_default();
        Self { source, root, count, forgotten }
    }

    /// The outcome of a request, unless it is certainly new.
    pub(crate) fn outcome(&self, id: RequestId) -> Option<Outcome> {
        let forgotten =
            || (id.created.0 < self.forgotten).then(|| Outcome::new(Kind::Forgotten, ""));
        self.source.get(&self.by_id(id)).map(Outcome).or_else(forgotten)
    }

    /// Remembers a new request, and forgets those that are older than the last `window`.
    pub(crate) fn remember(
        &self,
        id: RequestId,
        outcome: &Outcome,
        window: u64,
        writes: &mut Writes,
    ) {
        // A logged command must write what it wrote at first; see `crate::replay`.
        let is_on_leader = self.source.runs_on_leader();
        let batch = if writes.len() < MAX_TXN_OPS / 2 { MAX_EXPIRED } else { 1 };
        let mut expired = Vec::new();
        let place = if window == REQUEST_WINDOW || !is_on_leader {
            let slot = Bytes::from(format!("{}{}", self.ring(), self.count % REQUEST_WINDOW));
            expired
                .extend(self.source.get(&slot).and_then(|json| Entry::read(slot.clone(), &json)));
            if is_on_leader {
                expired.extend(self.expired_in_queue(window, batch - expired.len()));
            }
            slot
        } else {
            expired = self.expired_in_queue(window, batch);
            if let Some(newest) = expired.last().map(|entry| entry.applied) {
                let ring = self.entries(&prefixed(self.ring().into()), batch - 1);
                expired.extend(ring.into_iter().filter(|entry| entry.applied < newest));
            }
            self.queue_key(self.count)
        };

        let mut forgotten = self.forgotten;
        for entry in expired {
            writes.insert(entry.key, None);
            writes.insert(self.by_id(entry.id), None);
            forgotten = forgotten.max(entry.applied);
            if self.source.revision_is_lower_bound() {
                // Then `applied` is a lower bound as well, and the id may come from a member that
                // was ahead of the leader. An id from the future must not block later ones.
                let after = entry.id.created.0.saturating_add(1).min(self.source.revision().0);
                forgotten = forgotten.max(after);
            }
        }
        let entry = format!("[\"{}\",{}]", String::from(id), self.source.revision().next().0);
        let ring = format!("[{},{forgotten}]", self.count + 1);
        writes.insert(place, Some(entry.into()));
        writes.insert(format!("{}requests/ring", self.root).into(), Some(ring.into()));
        writes.insert(self.by_id(id), Some(remembered(outcome)));
        if is_on_leader && matches!(outcome.kind(), Kind::Response | Kind::Rejection) {
            large_answers::keep(self.source, self.root, self.by_id(id), outcome, window, writes);
        }
    }

    /// The oldest entries of the queue that the next request pushes out of the window.
    fn expired_in_queue(&self, window: u64, limit: usize) -> Vec<Entry> {
        let end = self.queue_key((self.count + 1).saturating_sub(window));
        self.entries(&(self.queue_key(0)..end), limit)
    }

    fn entries(&self, span: &Span, limit: usize) -> Vec<Entry> {
        if span.is_empty() || limit == 0 {
            return Vec::new();
        }
        let found = self.source.scan(span, Direction::Ascending, limit);
        found.into_iter().filter_map(|(key, json)| Entry::read(key, &json)).collect()
    }

    fn ring(&self) -> String {
        format!("{}requests/ring/", self.root)
    }

    fn queue_key(&self, number: u64) -> Bytes {
        join(format!("{}requests/queue/", self.root).as_bytes(), &number.to_be_bytes())
    }

    fn by_id(&self, id: RequestId) -> Bytes {
        format!("{}requests/ids/{:032x}", self.root, id.random).into()
    }
}

/// A request in the ring or in the queue.
struct Entry {
    key: Bytes,
    id: RequestId,
    /// The revision at which it was applied.
    applied: i64,
}

impl Entry {
    fn read(key: Bytes, json: &[u8]) -> Option<Self> {
        let (id, applied) = serde_json::from_slice(json).ok()?;
        Some(Self { key, id, applied })
    }
}

/// What is kept of an outcome.
fn remembered(outcome: &Outcome) -> Bytes {
    match outcome.kind() {
        // The texts of these differ between builds, and the state must not.
        kind @ (Kind::Panicked | Kind::Refused) => Outcome::new(kind, "in an earlier attempt").0,
        _ if outcome.0.len() > limits::MAX_REMEMBERED_OUTCOME => {
            Outcome::new(Kind::Forgotten, "").0
        }
        _ => outcome.0.clone(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::memory::Replica;
    use quorate_seams::WallTime;

    fn id(random: u128, replica: &Replica) -> RequestId {
        RequestId { random, created: replica.revision }
    }

    fn remember(replica: &mut Replica, id: RequestId, outcome: &Outcome) {
        let mut writes = Writes::new();
        Requests::read(replica, "/").remember(id, outcome, 4, &mut writes);
        replica.write(writes, replica.revision.next());
    }

    #[test]
    fn the_window_is_bounded_and_no_request_outside_it_counts_as_new() {
        let mut replica = Replica::default();
        let mut ids = Vec::new();
        for random in 0..10 {
            let id = id(random, &replica);
            assert_eq!(Requests::read(&replica, "/").outcome(id), None);
            remember(&mut replica, id, &Outcome::new(Kind::Response, "1"));
            ids.push(id);
        }
        assert_eq!(replica.keys.len(), 2 * 4 + 1);
        let kind = |id| Requests::read(&replica, "/").outcome(id).unwrap().kind();
        let kinds: Vec<_> = ids.into_iter().map(kind).collect();
        assert_eq!(kinds, [&[Kind::Forgotten; 6][..], &[Kind::Response; 4]].concat());
    }

    /// A leader that has not applied the latest revisions.
    struct Lagging<'a>(&'a Replica);

    impl Source for Lagging<'_> {
        fn get(&self, key: &[u8]) -> Option<Bytes> {
            self.0.get(key)
        }

        fn scan(&self, span: &Span, direction: Direction, limit: usize) -> Vec<(Bytes, Bytes)> {
            self.0.scan(span, direction, limit)
        }

        fn wall_time(&self) -> Option<WallTime> {
            self.0.wall_time()
        }

        fn revision(&self) -> Revision {
            Revision(self.0.revision.0 - 2)
        }

        fn revision_is_lower_bound(&self) -> bool {
            true
        }
    }

    #[test]
    fn a_request_from_a_member_ahead_of_the_leader_never_counts_as_new_again() {
        let mut replica = Replica { revision: Revision(10), ..Replica::default() };
        let first = id(0, &replica);
        for random in 0..10 {
            let mut writes = Writes::new();
            let outcome = Outcome::new(Kind::Response, "1");
            Requests::read(&Lagging(&replica), "/").remember(
                id(random, &replica),
                &outcome,
                4,
                &mut writes,
            );
            replica.write(writes, replica.revision.next());
            assert!(Requests::read(&replica, "/").outcome(first).is_some(), "after {random}");
        }
    }

    #[test]
    fn large_answers_are_kept_within_a_budget_and_leave_nothing_behind() {
        let large = Outcome::new(Kind::Response, vec![b'1'; 1 << 20]);
        for window in [4_usize, 32, 36] {
            let mut replica = Replica::default();
            let mut ids = Vec::new();
            for random in 0..40 {
                let id = id(random, &replica);
                let mut writes = Writes::new();
                Requests::read(&replica, "/").remember(id, &large, window as u64, &mut writes);
                replica.write(writes, replica.revision.next());
                ids.push(id);
            }
            for (age, id) in ids.into_iter().rev().enumerate() {
                let expected = if age < window.min(32) { Kind::Response } else { Kind::Forgotten };
                assert_eq!(Requests::read(&replica, "/").outcome(id).unwrap().kind(), expected);
            }
            assert_eq!(replica.keys.len(), 2 * window + 1 + 32);
        }
    }

    #[test]
    fn the_window_can_change_and_keeps_the_newest_requests() {
        let mut replica = Replica::default();
        let mut ids = Vec::new();
        let outcome = Outcome::new(Kind::Response, "1");
        // The window, the number of further requests, and how many are remembered after them.
        for (window, requests, kept) in [
            (REQUEST_WINDOW, 100, 100),
            (150, 40, 140),
            (10, 20, 10),
            (30, 15, 25),
            (REQUEST_WINDOW, 65_600, 65_536),
        ] {
            for _ in 0..requests {
                let id = id(ids.len() as u128, &replica);
                let mut writes = Writes::new();
                Requests::read(&replica, "/").remember(id, &outcome, window, &mut writes);
                replica.write(writes, replica.revision.next());
                ids.push(id);
            }
            let requests = Requests::read(&replica, "/");
            for (age, id) in ids.iter().rev().enumerate() {
                let expected = if age < kept { Kind::Response } else { Kind::Forgotten };
                assert_eq!(requests.outcome(*id).unwrap().kind(), expected, "{window}: {age}");
            }
            assert_eq!(replica.keys.len(), 2 * kept + 1);
        }
    }
}
