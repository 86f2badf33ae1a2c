//! The instances that have served a placement lately, and which of them are awaited.
//!
//! The times are those at which this instance saw something happen, so nothing is written when an
//! instance disappears, or when a wait ends.

use crate::instance::State;
use crate::keys::Keys;
use crate::records::Records;
use quorate_seams::Monotonic;
use quorate_store::{Compare, KeyValue, Op, Txn};
use quorate_types::{LeaseId, Revision};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// After a start of the cluster, the absent are awaited for so long after the latest arrival.
const START_WAIT: Duration = Duration::from_secs(3);
const MAX_START_WAIT: Duration = Duration::from_secs(15);
/// How long an instance that has registered again is given to serve the placement.
const SERVE_WAIT: Duration = Duration::from_secs(1);
/// How long an absent instance stays on the roster at least, unless there are too many.
const KEEP_FOR: Duration = Duration::from_secs(60);
const MAX_ABSENT: usize = 1024;
/// The most entries that one write removes.
const MAX_REMOVALS: usize = 64;

#[derive(Default)]
pub(crate) struct Roster {
    entries: BTreeMap<String, Entry>,
    start: Option<Start>,
}

struct Entry {
    /// The lease with which it last began to serve.
    lease: LeaseId,
    modified: Revision,
    /// `None` while it serves.
    absent_since: Option<ObservedAt>,
}

/// When this instance saw a change.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct ObservedAt {
    pub(crate) revision: Revision,
    pub(crate) time: Monotonic,
}

/// This instance has found nobody else to serve the placement.
struct Start {
    time: Monotonic,
    latest_arrival: Monotonic,
    /// The length of the roster at that time.
    expected: usize,
}

/// Who is missing, as far as a plan depends on that.
#[derive(Clone, Default)]
pub(crate) struct Absences {
    pub(crate) awaited: BTreeMap<String, Wait>,
    /// Whether the cluster has just started, and lacks instances.
    pub(crate) is_starting: bool,
    /// When the first wait ends.
    pub(crate) until: Option<Monotonic>,
    /// The instances on the roster that do not serve.
    pub(crate) absent: BTreeSet<String>,
    /// The instance that was the last to disappear, or to begin to drain.
    pub(crate) latest: Option<String>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Wait {
    /// It should arrive in a moment, so all that would return to it waits.
    Arrival,
    /// The policy keeps the replicas that it has left without an owner.
    Policy,
}

impl Absences {
    pub(crate) fn has_same_waits(&self, other: &Self) -> bool {
        self.awaited == other.awaited && self.is_starting == other.is_starting
    }
}

impl Roster {
    pub(crate) fn clear(&mut self) {
        self.entries.clear();
    }

    /// Takes the change of an entry.
    pub(crate) fn apply(
        &mut self,
        name: &str,
        kv: Option<&KeyValue>,
        servers: &Records,
        now: ObservedAt,
    ) {
        self.entries.remove(name);
        let Some(kv) = kv else { return };
        let lease =
            kv.value.first_chunk().map_or(LeaseId::NONE, |id| LeaseId(i64::from_be_bytes(*id)));
        let absent_since = servers.named(name).next().is_none().then_some(now);
        self.entries
            .insert(name.to_owned(), Entry { lease, modified: kv.mod_revision, absent_since });
    }

    /// Takes the fact that a record of this name has been added to `servers`, or removed.
    pub(crate) fn update(&mut self, name: &str, servers: &Records, now: ObservedAt) {
        let is_present = servers.named(name).next().is_some();
        if let Some(entry) = self.entries.get_mut(name) {
            entry.absent_since = (!is_present).then_some(now);
        }
        if let Some(start) = &mut self.start
            && is_present
            && now.time < start.deadline()
        {
            start.latest_arrival = now.time;
        }
    }

    pub(crate) fn begin_start(&mut self, now: Monotonic) {
        self.start = Some(Start { time: now, latest_arrival: now, expected: self.entries.len() });
    }

    pub(crate) fn absences(
        &self,
        state: &State,
        servers: &Records,
        wait_for_return: Duration,
        now: Monotonic,
    ) -> Absences {
        // Instances with new names may have taken the places of the absent ones.
        let start = self
            .start
            .as_ref()
            .filter(|start| now < start.deadline() && servers.by_name().len() < start.expected);
        let mut absences = Absences { latest: self.latest(servers), ..Absences::default() };
        for (name, entry, since) in self.absent() {
            absences.absent.insert(name.clone());
            let start = start.filter(|start| since.time <= start.time);
            let registered = state.instances.named(name).filter(|it| it.lease != entry.lease);
            let arrival =
                registered.map(|record| record.seen + SERVE_WAIT).chain(start.map(Start::deadline));
            let waits = [
                (Wait::Arrival, arrival.max()),
                (Wait::Policy, Some(since.time + wait_for_return)),
            ];
            let mut waits = waits.into_iter().filter_map(|(wait, until)| Some((wait, until?)));
            if let Some((wait, until)) = waits.find(|(_, until)| now < *until)
                && !state.has_drain(name)
            {
                absences.awaited.insert(name.clone(), wait);
                absences.is_starting |= start.is_some();
                absences.until = Some(absences.until.map_or(until, |other| other.min(until)));
            }
        }
        absences
    }

    /// Removes other instances that have been absent for long. That goes along with another write.
    pub(crate) fn removals(
        &self,
        keys: &Keys,
        own: &str,
        wait_for_return: Duration,
        now: Monotonic,
    ) -> Vec<Op> {
        let mut absent: Vec<_> = self.absent().filter(|(name, ..)| *name != own).collect();
        absent.sort_by_key(|(_, entry, since)| (*since, entry.modified));
        let overdue =
            absent.partition_point(|(.., since)| since.time + KEEP_FOR.max(wait_for_return) < now);
        absent.truncate(overdue.max(absent.len().saturating_sub(MAX_ABSENT)).min(MAX_REMOVALS));
        let removals = absent.into_iter().map(|(name, entry, _)| {
            let key = keys.roster_entry(name);
            Op::Txn(Txn::delete(key.clone()).when(Compare::mod_revision(key, entry.modified)))
        });
        removals.collect()
    }

    fn latest(&self, servers: &Records) -> Option<String> {
        let absent =
            self.absent().map(|(name, entry, since)| (since.revision, entry.modified, name));
        let draining = servers.iter().filter(|server| {
            server.info.draining && servers.named(&server.info.name).all(|it| it.info.draining)
        });
        let draining = draining.map(|server| (server.modified, server.modified, &server.info.name));
        absent.chain(draining).max().map(|(.., name)| name.clone())
    }

    fn absent(&self) -> impl Iterator<Item = (&String, &Entry, ObservedAt)> {
        self.entries.iter().filter_map(|(name, entry)| Some((name, entry, entry.absent_since?)))
    }
}

impl Start {
    fn deadline(&self) -> Monotonic {
        (self.latest_arrival + START_WAIT).min(self.time + MAX_START_WAIT)
    }
}

/// Puts an instance on the roster.
pub(crate) fn enrolment(keys: &Keys, name: &str, lease: LeaseId) -> Op {
    let value = lease.0.to_be_bytes().to_vec().into();
    crate::writes::put(keys.roster_entry(name), value, LeaseId::NONE)
}
