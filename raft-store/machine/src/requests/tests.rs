use super::*;
use crate::cluster_version::{CLUSTER_VERSION, KEY};
use crate::memory::Replica;
use quorate_seams::WallTime;
use quorate_types::Revision;

fn id(random: u128, replica: &Replica) -> RequestId {
    RequestId { random, created: replica.revision, is_key: false }
}

const HOUR: Duration = Duration::from_hours(1);

fn request(id: RequestId) -> Request {
    Request { id, digest: [0; DIGEST_BYTES] }
}

fn keep(window: u64) -> Retention {
    Retention { window, key_time: HOUR }
}

fn remember(replica: &mut Replica, id: RequestId, outcome: &Outcome) {
    let mut writes = Writes::new();
    Requests::read(replica, "/").remember(request(id), outcome, keep(4), &mut writes);
    replica.write(writes, replica.revision.next());
}

#[test]
fn the_window_is_bounded_and_no_request_outside_it_counts_as_new() {
    let mut replica = Replica::default();
    let mut ids = Vec::new();
    for random in 0..10 {
        let id = id(random, &replica);
        assert_eq!(Requests::read(&replica, "/").outcome(id, &[]), None);
        remember(&mut replica, id, &Outcome::new(Kind::Response, "1"));
        ids.push(id);
    }
    assert_eq!(replica.keys.len(), 2 * 4 + 1);
    let kind = |id| Requests::read(&replica, "/").outcome(id, &[]).unwrap().kind();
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
            request(id(random, &replica)),
            &outcome,
            keep(4),
            &mut writes,
        );
        replica.write(writes, replica.revision.next());
        assert!(Requests::read(&replica, "/").outcome(first, &[]).is_some(), "after {random}");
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
            Requests::read(&replica, "/").remember(
                request(id),
                &large,
                keep(window as u64),
                &mut writes,
            );
            replica.write(writes, replica.revision.next());
            ids.push(id);
        }
        for (age, id) in ids.into_iter().rev().enumerate() {
            let expected = if age < window.min(32) { Kind::Response } else { Kind::Forgotten };
            assert_eq!(Requests::read(&replica, "/").outcome(id, &[]).unwrap().kind(), expected);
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
            Requests::read(&replica, "/").remember(
                request(id),
                &outcome,
                keep(window),
                &mut writes,
            );
            replica.write(writes, replica.revision.next());
            ids.push(id);
        }
        let requests = Requests::read(&replica, "/");
        for (age, id) in ids.iter().rev().enumerate() {
            let expected = if age < kept { Kind::Response } else { Kind::Forgotten };
            assert_eq!(requests.outcome(*id, &[]).unwrap().kind(), expected, "{window}: {age}");
        }
        assert_eq!(replica.keys.len(), 2 * kept + 1);
    }
}

fn at_version_7() -> Replica {
    let mut replica = Replica::default();
    replica.keys.insert(KEY.into(), CLUSTER_VERSION.to_string().into());
    replica
}

#[test]
fn a_request_is_kept_for_its_time_and_beyond_that_within_the_window() {
    let outcome = Outcome::new(Kind::Response, "1");
    for (is_key, time) in [(true, HOUR), (false, ID_TIME)] {
        let mut replica = at_version_7();
        let mut ids = Vec::new();
        // The time that passes, the number of further requests, and how many are remembered after them.
        for (pause, requests, kept) in [
            (Duration::ZERO, 100, 100),
            (time - Duration::from_secs(1), 2, 102),
            (Duration::from_secs(1), 6, 8),
            (time * 100, 1, 4),
        ] {
            replica.time.0 += pause;
            for _ in 0..requests {
                let id = RequestId { is_key, ..id(ids.len() as u128, &replica) };
                remember(&mut replica, id, &outcome);
                ids.push(id);
            }
            let requests = Requests::read(&replica, "/");
            for (age, id) in ids.iter().rev().enumerate() {
                let expected = if age < kept { Kind::Response } else { Kind::Forgotten };
                let found = requests.outcome(*id, &[0; DIGEST_BYTES]).unwrap();
                assert_eq!(found.kind(), expected, "{pause:?}: {age}");
            }
            assert_eq!(replica.keys.len(), 2 * kept + 2);
        }
    }
}

#[test]
fn a_clock_that_is_set_back_does_not_keep_keys_for_longer() {
    let outcome = Outcome::new(Kind::Response, "1");
    let mut replica = at_version_7();
    for (hours, random) in [(1000, 0), (1, 1), (1, 2), (1, 3), (1, 4), (2, 5)] {
        replica.time.0 = HOUR * hours;
        let id = RequestId { is_key: true, ..id(random, &replica) };
        remember(&mut replica, id, &outcome);
    }
    assert_eq!(replica.keys.len(), 2 * 4 + 2);
}
