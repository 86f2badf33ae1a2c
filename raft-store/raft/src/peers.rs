//! The round trip to every other member, and the time limits that follow from it.
//!
//! Every member probes every other one, which also keeps the connections for an election open. A
//! leader times its heartbeats too. The median of the last few answers counts, so a pause or a lost
//! packet changes nothing.
//!
//! Invariants: no limit is shorter than configured. Safety depends on none of them.

use crate::fitness::Fitness;
use crate::leader_lease::LeaderLease;
use crate::options::Timing;
use crate::transport::{PeerTraffic, Transport};
use quorate_seams::sync::Mutex;
use quorate_seams::{Moment, bug};
use quorate_types::MemberId;
use std::collections::{BTreeMap, VecDeque};
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

/// Answers whose median is the round trip.
const SAMPLES: usize = 5;
/// Round trips in the shortest election timeout: pre-vote, vote, and the first heartbeat.
const ELECTION_TRIPS: u32 = 3;
/// Round trips in the time limit of a call: three for TCP, TLS and the call, and as many for losses.
const CALL_TRIPS: u32 = 6;
/// Time limit of a probe, and so the longest round trip that can be measured.
pub(crate) const PROBE_TIMEOUT: Duration = Duration::from_secs(5);
/// How long a stall counts without being found again: until the next stream can have found it.
const STALL_KEPT: Duration = Duration::from_secs(8);
/// A busy machine on the same network may take this long to answer.
const NEAR: Duration = Duration::from_millis(10);

/// Another member, as this one sees it.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct PeerHealth {
    /// Its id.
    pub id: MemberId,
    /// The median of the last round trips; `None` until it has answered twice.
    pub round_trip: Option<Duration>,
    /// How long ago it last answered; `None` if it never has.
    pub silent: Option<Duration>,
    /// Whether it answers and, if this member leads, takes entries.
    pub healthy: bool,
    /// The traffic with it, if the transport counts that.
    pub traffic: Option<PeerTraffic>,
}

#[derive(Debug)]
pub(crate) struct Peers {
    pub(crate) fitness: Fitness,
    pub(crate) lease: LeaderLease,
    configured: Timing,
    known: Mutex<BTreeMap<u64, Measured>>,
    /// Microseconds to the farthest voter that answers; derived from `known`.
    farthest: AtomicU32,
}

#[derive(Debug, Default)]
struct Measured {
    votes: bool,
    samples: VecDeque<Duration>,
    round_trip: Option<Duration>,
    answered: Option<Moment>,
    /// Whether no probe has failed since then.
    answers: bool,
    /// When it last answered this member as its leader.
    followed: Option<Moment>,
    /// When it was first and last found not to answer entries.
    stall: Option<(Moment, Moment)>,
}

impl Measured {
    fn stalled(&self, now: Moment) -> Option<Duration> {
        self.stall.filter(|(_, last)| now - *last < STALL_KEPT).map(|(first, _)| now - first)
    }
}

impl Peers {
    pub(crate) fn new(configured: Timing) -> Self {
        Self {
            fitness: Fitness::default(),
            lease: LeaderLease::default(),
            configured,
            known: Mutex::default(),
            farthest: AtomicU32::new(0),
        }
    }

    /// Adopts a membership.
    pub(crate) fn set_members(
        &self,
        own: MemberId,
        members: &openraft::Membership<u64, impl openraft::Node>,
    ) {
        self.update(|known| {
            known.retain(|id, _| members.get_node(id).is_some());
            for (id, _) in members.nodes().filter(|(id, _)| **id != own.0) {
                known.entry(*id).or_default().votes = members.voter_ids().any(|it| it == *id);
            }
        });
    }

    /// Records how long a member took to answer; `None` if it did not.
    pub(crate) fn record(&self, id: MemberId, took: Option<Duration>) {
        self.update(|known| {
            let Some(peer) = known.get_mut(&id.0) else { return };
            peer.answers = took.is_some();
            let Some(took) = took else { return };
            peer.answered = Some(Moment::now());
            peer.samples.truncate(SAMPLES - 1);
            peer.samples.push_front(took.min(PROBE_TIMEOUT));
            let mut sorted = Vec::from(peer.samples.clone());
            sorted.sort_unstable();
            // The first answer has waited for the connection.
            peer.round_trip = (sorted.len() > 1).then(|| sorted[(sorted.len() - 1) / 2]);
        });
    }

    /// Records that a member has answered this one as its leader.
    pub(crate) fn record_following(&self, id: MemberId) {
        if let Some(peer) = self.known.lock().get_mut(&id.0) {
            peer.followed = Some(Moment::now());
        }
    }

    /// When each member last did so.
    pub(crate) fn last_followed(&self) -> Vec<(Moment, u64)> {
        self.known.lock().iter().filter_map(|(id, peer)| Some((peer.followed?, *id))).collect()
    }

    /// Records whether a member leaves entries unanswered. One whose disk hangs still answers
    /// heartbeats and probes.
    pub(crate) fn set_stalled(&self, id: MemberId, is_stalled: bool) {
        if let Some(peer) = self.known.lock().get_mut(&id.0) {
            let now = Moment::now();
            peer.stall = is_stalled.then(|| (now - peer.stalled(now).unwrap_or_default(), now));
        }
    }

    /// For how long it has done so.
    pub(crate) fn stalled(&self, id: MemberId) -> Option<Duration> {
        self.known.lock().get(&id.0)?.stalled(Moment::now())
    }

    fn update(&self, change: impl FnOnce(&mut BTreeMap<u64, Measured>)) {
        let mut known = self.known.lock();
        change(&mut known);
        let voters = known.values().filter(|peer| peer.votes && peer.answers);
        let farthest = voters.filter_map(|peer| peer.round_trip).max().unwrap_or_default();
        let micros = u32::try_from(farthest.as_micros()).unwrap_or(u32::MAX);
        self.farthest.store(micros, Ordering::Relaxed);
    }

    /// The round trip to the farthest voter that answers; `None` if all are near.
    pub(crate) fn distance(&self) -> Option<Duration> {
        let farthest = Duration::from_micros(self.farthest.load(Ordering::Relaxed).into());
        (farthest > NEAR && !bug("raft-gives-up-on-late-heartbeats")).then_some(farthest)
    }

    /// Lengthens a time that derives from the configured election timeouts, by the factor that the
    /// distance demands. The heartbeat interval and anything shorter stay.
    pub(crate) fn stretch(&self, time: Duration) -> Duration {
        let Timing { heartbeat, election_min, .. } = self.configured;
        match self.distance().map(|distance| ELECTION_TRIPS * distance) {
            Some(needed) if needed > election_min && time > heartbeat => {
                let nanos = time.as_nanos().saturating_mul(needed.as_nanos());
                u64::try_from(nanos / election_min.as_nanos()).map_or(time, Duration::from_nanos)
            }
            _ => time,
        }
    }

    /// See [`crate::Consensus::timing`].
    pub(crate) fn timing(&self) -> Timing {
        Timing {
            election_min: self.stretch(self.configured.election_min),
            election_max: self.stretch(self.configured.election_max),
            ..self.configured
        }
    }

    /// See [`crate::Consensus::peers`].
    pub(crate) fn health(&self, transport: &dyn Transport) -> Vec<PeerHealth> {
        let (known, now) = (self.known.lock(), Moment::now());
        let health = |(id, peer): (&u64, &Measured)| PeerHealth {
            id: MemberId(*id),
            round_trip: peer.round_trip,
            silent: peer.answered.map(|at| now - at),
            healthy: peer.answers && peer.stalled(now).is_none(),
            traffic: transport.traffic(MemberId(*id)),
        };
        known.iter().map(health).collect()
    }

    pub(crate) fn round_trip(&self, id: MemberId) -> Option<Duration> {
        self.known.lock().get(&id.0)?.round_trip
    }

    /// See [`crate::Consensus::time_limit`].
    pub(crate) fn time_limit(&self, id: MemberId) -> Duration {
        match self.round_trip(id) {
            Some(round_trip) => self.configured.election_min.max(CALL_TRIPS * round_trip),
            None => self.configured.first_contact(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::Membership;
    use std::collections::BTreeSet;

    #[test]
    fn only_the_lasting_distance_of_a_live_voter_lengthens_elections() {
        let (peers, ms) = (Peers::new(Timing::default()), Duration::from_millis);
        let members = Membership::new_with_defaults(vec![BTreeSet::from([1, 2])], [1, 2, 3]);
        peers.set_members(MemberId(1), &members);
        let after = |id, samples: &[u64]| {
            samples.iter().for_each(|took| peers.record(MemberId(id), Some(ms(*took))));
            (peers.timing().election_max, peers.time_limit(MemberId(id)))
        };
        assert_eq!(after(2, &[4000]), (ms(2000), ms(3000)), "it was starting");
        assert_eq!(after(2, &[1, 1, 1, 4000]), (ms(2000), ms(1000)), "a pause");
        assert_eq!(after(3, &[500; 3]), (ms(2000), ms(3000)), "a learner");
        assert_eq!(after(2, &[400; 3]), (ms(2400), ms(2400)));
        assert_eq!(peers.stretch(ms(100)), ms(100), "heartbeats");
        peers.record(MemberId(2), None);
        assert_eq!(peers.timing(), Timing::default());
    }
}
