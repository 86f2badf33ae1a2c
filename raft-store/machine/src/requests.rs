//! Deduplication of commands with a request id: a retry gets the outcome of the first attempt.
//!
//! The outcomes are keys beside the state. Rejections are remembered, too: otherwise a delayed copy
//! of a rejected command could still be accepted.
//!
//! Idempotency keys and other ids each have a queue, which keeps their order. A request leaves its queue once it is older
//! than its time and has left the window of the latest requests. Before cluster version 7 requests have no time, all are in
//! the queue of the ids, and a machine with the default window has a ring instead. The ring's requests expire along with the
//! others.
//!
//! Invariant: a request is never applied twice. One that is older than the newest forgotten request
//! may have been forgotten itself, and is refused.

mod ages;
mod id;
#[cfg(test)]
mod tests;

pub use id::RequestId;

use crate::source::{Source, Writes};
use crate::span::{Direction, Span, join, prefixed};
use crate::time::Timestamp;
use crate::wire::{Kind, Outcome};
use crate::{cluster_version, large_answers};
use ages::{Ages, Young};
use bytes::Bytes;
use quorate_types::limits::{self, MAX_TXN_OPS, REQUEST_WINDOW};
use serde::Deserialize;
use std::time::Duration;

/// The most requests that one command forgets of a queue, and of the ring.
const MAX_EXPIRED: usize = 32;
/// How long an id that is no idempotency key is kept, if there is room. That covers its wait in a burst and its retries.
const ID_TIME: Duration = Duration::from_secs(60);
/// About what a request takes in the store, besides its answer.
const REQUEST_BYTES: u64 = 256;
pub(crate) const DIGEST_BYTES: usize = 16;
/// Follows an outcome and the digest of its command. No [`Kind`] has this number.
const HAS_DIGEST: u8 = 64;

/// A command with an id.
#[derive(Clone, Copy)]
pub(crate) struct Request {
    pub(crate) id: RequestId,
    pub(crate) digest: [u8; DIGEST_BYTES],
}

/// For how long a machine keeps its requests.
#[derive(Clone, Copy)]
pub(crate) struct Retention {
    pub(crate) window: u64,
    pub(crate) key_time: Duration,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Queue {
    Ids,
    Keys,
}

/// The remembered requests of a machine.
pub(crate) struct Requests<'a> {
    source: &'a dyn Source,
    root: &'a str,
    /// How many have ever been remembered.
    count: u64,
    /// The revision at which the newest forgotten id was applied.
    forgotten: i64,
    /// `None` before cluster version 7.
    ages: Option<Ages>,
}

/// The stored form of these fields.
#[derive(Default, Deserialize)]
struct Counters(u64, i64, #[serde(default)] Ages);

impl<'a> Requests<'a> {
    pub(crate) fn read(source: &'a dyn Source, root: &'a str) -> Self {
        let stored = source.get(counters_key(root).as_bytes());
        let Counters(count, forgotten, mut ages) =
            stored.and_then(|json| serde_json::from_slice(&json).ok()).unwrap_or_default();
        ages.advance_to(source.wall_time().unwrap_or_default().into());
        Self {
            source,
            root,
            count,
            forgotten,
            ages: cluster_version::is_reached(source).then_some(ages),
        }
    }

    /// The outcome of a request, unless it is certainly new.
    pub(crate) fn outcome(&self, id: RequestId, digest: &[u8]) -> Option<Outcome> {
        let Some(mut stored) = self.source.get(&self.by_id(id)) else {
            let of_keys = self.ages.map_or(0, |ages| ages.forgotten_keys);
            let forgotten = if id.is_key { of_keys } else { of_keys.max(self.forgotten) };
            return (id.created.0 < forgotten).then(|| Outcome::new(Kind::Forgotten, ""));
        };
        if stored.last() == Some(&HAS_DIGEST)
            && stored
                .split_off(stored.len().saturating_sub(DIGEST_BYTES + 1))
                .split_last()
                .map(|it| it.1)
                != Some(digest)
        {
            let reason = "its request id or idempotency key has already served another command: give each command its own";
            return Some(Outcome::new(Kind::InvalidInput, reason));
        }
        Some(Outcome(stored))
    }

    /// The refusal of a new key for which the young keys leave no room. `writes` then records which keys have aged.
    pub(crate) fn refusal(
        &self,
        id: RequestId,
        retention: Retention,
        writes: &mut Writes,
    ) -> Option<Outcome> {
        let budget = self.budget(Queue::Keys);
        let mut ages = self.ages.filter(|ages| id.is_key && ages.keys.bytes > budget)?;
        ages.keys = self.age(Queue::Keys, &ages, retention);
        if ages.keys.bytes <= budget {
            return None;
        }
        if self.ages.is_some_and(|stored| stored.keys.bytes != ages.keys.bytes) {
            self.write_counters(self.count, self.forgotten, Some(ages), writes);
        }
        let reason = format!(
            "the keys of the last {:?} take {} bytes, and may take {budget}: raise the quota, or lower \
             `IDEMPOTENCY_KEY_RETENTION`",
            retention.key_time, ages.keys.bytes
        );
        Some(Outcome::new(Kind::TooManyKeys, reason))
    }

    /// Remembers a new request, and forgets those that have expired.
    pub(crate) fn remember(
        &self,
        request: Request,
        outcome: &Outcome,
        retention: Retention,
        writes: &mut Writes,
    ) {
        let Request { id, digest } = request;
        let window = retention.window;
        // A logged command must write what it wrote at first; see `crate::replay`.
        let is_on_leader = self.source.runs_on_leader();
        let batch = if writes.len() < MAX_TXN_OPS / 2 { MAX_EXPIRED } else { 1 };
        let own = if id.is_key && self.ages.is_some() { Queue::Keys } else { Queue::Ids };
        let mut ages = self.ages;
        let mut expired = Vec::new();
        let place = if ages.is_none() && (window == REQUEST_WINDOW || !is_on_leader) {
            let slot = Bytes::from(format!("{}{}", self.ring(), self.count % REQUEST_WINDOW));
            expired
                .extend(self.source.get(&slot).and_then(|json| Entry::read(slot.clone(), &json)));
            if is_on_leader {
                expired.extend(self.expired_in(Queue::Ids, None, window, batch - expired.len()));
            }
            slot
        } else {
            // Now and then the other queue too, which may no longer be in use.
            let is_due = |queue: &Queue| {
                *queue == own
                    || self.ages.is_some()
                        && batch > 1
                        && self.count.is_multiple_of(MAX_EXPIRED as u64 / 2)
            };
            for queue in [Queue::Ids, Queue::Keys].into_iter().filter(is_due) {
                let young = ages.as_mut().map(|ages| {
                    *queue.young_mut(ages) = self.age(queue, ages, retention);
                    queue.young(ages)
                });
                expired.extend(self.expired_in(queue, young, window, batch));
            }
            if let Some(newest) = expired.iter().map(|entry| entry.applied).max() {
                let ring = self.entries(&prefixed(self.ring().into()), batch - 1);
                expired.extend(ring.into_iter().filter(|entry| entry.applied < newest));
            }
            self.queue_key(own, self.count)
        };

        let mut forgotten = self.forgotten;
        for entry in expired {
            writes.insert(self.by_id(entry.id), None);
            let newest = match &mut ages {
                Some(ages) if entry.id.is_key => &mut ages.forgotten_keys,
                _ => &mut forgotten,
            };
            *newest = entry.applied.max(*newest);
            if self.source.revision_is_lower_bound() {
                // Then `applied` is a lower bound as well, and the id may come from a member that
                // was ahead of the leader. An id from the future must not block later ones.
                let after = entry.id.created.0.saturating_add(1).min(self.source.revision().0);
                *newest = after.max(*newest);
            }
            writes.insert(entry.key, None);
        }

        let with_digest = |outcome: Outcome| match ages {
            Some(_) => Outcome([&outcome.0[..], &digest, &[HAS_DIGEST]].concat().into()),
            None => outcome,
        };
        let kept = with_digest(remembered(outcome));
        let is_large = large_answers::is_large(self.source, outcome, window);
        writes.insert(self.by_id(id), Some(kept.0.clone()));
        let answer = is_large.then(|| with_digest(outcome.clone()));

        let text = String::from(RequestId { is_key: own == Queue::Keys, ..id });
        let applied = self.source.revision().next().0;
        let entry = if let Some(ages) = &mut ages {
            let bytes = REQUEST_BYTES + if is_large { 0 } else { kept.0.len() as u64 };
            let now = ages.now;
            let young = own.young_mut(ages);
            young.oldest.get_or_insert((self.count, now));
            young.bytes += bytes;
            serde_json::json!((text, applied, now, bytes))
        } else {
            serde_json::json!((text, applied))
        };
        writes.insert(place, Some(entry.to_string().into()));
        self.write_counters(self.count + 1, forgotten, ages, writes);
        if let Some(answer) = answer
            && is_on_leader
            && matches!(outcome.kind(), Kind::Response | Kind::Rejection)
        {
            large_answers::keep(self.source, self.root, self.by_id(id), &answer, window, writes);
        }
    }

    fn write_counters(&self, count: u64, forgotten: i64, ages: Option<Ages>, writes: &mut Writes) {
        let counters = match ages {
            Some(mut ages) => {
                ages.key_budget = self.budget(Queue::Keys);
                serde_json::to_vec(&(count, forgotten, ages))
            }
            None => serde_json::to_vec(&(count, forgotten)),
        };
        writes.insert(
            counters_key(self.root).into(),
            Some(counters.expect("they are numbers").into()),
        );
    }

    /// The bytes that the young requests of a queue may take.
    fn budget(&self, queue: Queue) -> u64 {
        self.source.quota_share() / if queue == Queue::Keys { 4 } else { 8 }
    }

    /// The young requests of a queue, without some that have reached their time. An id may be given up earlier, because a
    /// retry with a forgotten id is refused. A retry with a forgotten key would be applied.
    fn age(&self, queue: Queue, ages: &Ages, retention: Retention) -> Young {
        let time = if queue == Queue::Keys { retention.key_time } else { ID_TIME };
        let is_due = |young: &Young| {
            young.has_aged(ages.now, time)
                || queue == Queue::Ids && young.bytes > self.budget(queue)
        };
        let mut young = queue.young(ages);
        let Some((first, _)) = young.oldest.filter(|_| is_due(&young)) else { return young };
        let span = self.queue_key(queue, first)..self.queue_key(queue, self.count);
        let entries = self.entries(&span, MAX_EXPIRED + 1);
        for (at, entry) in entries.iter().enumerate().take(MAX_EXPIRED) {
            if !is_due(&young) {
                break;
            }
            young.bytes = young.bytes.saturating_sub(entry.bytes);
            young.oldest = entries.get(at + 1).map(|next| (next.number(), next.stamp));
        }
        young
    }

    /// The oldest entries of a queue that are not young, and that the next request pushes out of the window.
    fn expired_in(
        &self,
        queue: Queue,
        young: Option<Young>,
        window: u64,
        limit: usize,
    ) -> Vec<Entry> {
        let first_young =
            young.and_then(|young| young.oldest).map_or(u64::MAX, |(number, _)| number);
        let end = (self.count + 1).saturating_sub(window).min(first_young);
        self.entries(&(self.queue_key(queue, 0)..self.queue_key(queue, end)), limit)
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

    fn queue_key(&self, queue: Queue, number: u64) -> Bytes {
        let name = if queue == Queue::Keys { "keys" } else { "queue" };
        join(format!("{}requests/{name}/", self.root).as_bytes(), &number.to_be_bytes())
    }

    fn by_id(&self, id: RequestId) -> Bytes {
        format!("{}requests/ids/{:032x}", self.root, id.random).into()
    }
}

impl Queue {
    fn young(self, ages: &Ages) -> Young {
        if self == Self::Keys { ages.keys } else { ages.ids }
    }

    fn young_mut(self, ages: &mut Ages) -> &mut Young {
        if self == Self::Keys { &mut ages.keys } else { &mut ages.ids }
    }
}

pub(crate) fn counters_key(root: &str) -> String {
    format!("{root}requests/ring")
}

/// The bytes that young keys take and may take, given the value of [`counters_key`]. `None` if the figure is out of date,
/// because keys have aged since the latest request.
pub(crate) fn key_usage(
    counters: &[u8],
    wall: Timestamp,
    key_time: Duration,
) -> Option<(u64, u64)> {
    let Counters(_, _, mut ages) = serde_json::from_slice(counters).ok()?;
    ages.advance_to(wall);
    (!ages.keys.has_aged(ages.now, key_time + key_time / 10))
        .then_some((ages.keys.bytes, ages.key_budget))
}

/// A request in the ring or in a queue.
struct Entry {
    key: Bytes,
    id: RequestId,
    /// The revision at which it was applied.
    applied: i64,
    /// See [`Ages::now`].
    stamp: Timestamp,
    bytes: u64,
}

impl Entry {
    fn read(key: Bytes, json: &[u8]) -> Option<Self> {
        #[derive(Deserialize)]
        struct Stored(RequestId, i64, #[serde(default)] Timestamp, #[serde(default)] u64);

        let Stored(id, applied, stamp, bytes) = serde_json::from_slice(json).ok()?;
        Some(Self { key, id, applied, stamp, bytes })
    }

    /// Its number in a queue.
    fn number(&self) -> u64 {
        self.key.last_chunk().copied().map_or(0, u64::from_be_bytes)
    }
}

/// What is kept of an outcome.
fn remembered(outcome: &Outcome) -> Outcome {
    match outcome.kind() {
        // The texts of these differ between builds, and the state must not.
        kind @ (Kind::Panicked | Kind::Refused) => Outcome::new(kind, "in an earlier attempt"),
        _ if outcome.0.len() > limits::MAX_REMEMBERED_OUTCOME => Outcome::new(Kind::Forgotten, ""),
        _ => outcome.clone(),
    }
}
