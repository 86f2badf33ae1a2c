//! Deduplication of commands with a request id: a retry gets the outcome of the first attempt.
//!
//! The outcomes are keys beside the state, in a ring of fixed size. Rejections are remembered, too:
//! otherwise a delayed copy of a rejected command could still be accepted.
//!
//! Invariant: a request is never applied twice. One that is older than the newest forgotten request
//! may have been forgotten itself, and is refused.

use crate::large_answers;
use crate::source::{Source, Writes};
use crate::wire::{Kind, Outcome};
use bytes::Bytes;
use quorate_types::{Revision, limits};
use serde::{Deserialize, Serialize};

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

    /// Remembers a new request in place of the oldest one of `window`.
    pub(crate) fn remember(
        &self,
        id: RequestId,
        outcome: &Outcome,
        window: u64,
        writes: &mut Writes,
    ) {
        let slot = format!("{}requests/ring/{}", self.root, self.count % window);
        let oldest =
            self.source.get(slot.as_bytes()).and_then(|json| serde_json::from_slice(&json).ok());
        let mut forgotten = self.forgotten;
        if let Some((id, applied)) = oldest {
            writes.insert(self.by_id(id), None);
            forgotten = applied;
            if self.source.revision_is_lower_bound() {
                // Then `applied` is a lower bound as well, and the id may come from a member that
                // was ahead of the leader. An id from the future must not block later ones.
                let after = Revision(id.created.0.saturating_add(1)).min(self.source.revision());
                forgotten = forgotten.max(after.0).max(self.forgotten);
            }
        }
        let entry = format!("[\"{}\",{}]", String::from(id), self.source.revision().next().0);
        let ring = format!("[{},{forgotten}]", self.count + 1);
        writes.insert(slot.into(), Some(entry.into()));
        writes.insert(format!("{}requests/ring", self.root).into(), Some(ring.into()));
        writes.insert(self.by_id(id), Some(remembered(outcome)));
        // A command that runs on every member must write what earlier releases write.
        if matches!(outcome.kind(), Kind::Response | Kind::Rejection)
            && outcome.0.len() > limits::MAX_REMEMBERED_OUTCOME
            && self.source.runs_on_leader()
            && !self.source.is_full()
        {
            large_answers::keep(self.source, self.root, self.by_id(id), outcome.0.clone(), writes);
        }
    }

    fn by_id(&self, id: RequestId) -> Bytes {
        format!("{}requests/ids/{:032x}", self.root, id.random).into()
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
    use crate::span::{Direction, Span};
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
}
