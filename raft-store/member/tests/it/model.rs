//! Features that involve the whole cluster: the quota, commands defined by the application, leases
//! that survive a change of leaders, and repeated requests.

use crate::cluster::{cluster, free_addresses, leader_first, options, same, start_ready};
use bytes::Bytes;
use futures::future::join_all;
use quorate_auth::Caller;
use quorate_member::{
    Alarm, AlarmKind, Machine, MachineEffects, MachineError, MachineView, Member,
};
use quorate_seams::{ManualClock, Seams, SystemClock, TaskSet};
use quorate_store::{Error, KeyRange, Op, RangeRequest, RequestId, Store, Txn};
use quorate_test_support::eventually;
use quorate_types::{LeaseId, MemberId, Revision};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

const QUOTA: u64 = 24 * 1024 * 1024;

async fn fill(member: &Member) -> Error {
    for number in 0.. {
        let value: Vec<u8> = (0..1_000_000_u32).map(|at| noise(at ^ (number << 20))).collect();
        let put = Txn::put(format!("fill/{number:04}"), value);
        if let Err(error) = member.txn(put).await {
            assert!(number > 10, "full after {number} MB: {error}");
            return error;
        }
    }
    unreachable!("the quota holds")
}

/// Bytes that cannot be compressed.
fn noise(at: u32) -> u8 {
    let mixed = at.wrapping_mul(0x9e37_79b9) ^ (at >> 7);
    mixed.wrapping_mul(0x85eb_ca6b).to_be_bytes()[0]
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_full_state_refuses_to_grow_until_it_has_shrunk_and_the_alarm_is_disarmed() {
    let root = tempfile::tempdir().unwrap();
    let options = options(root.path(), 1, &free_addresses(1)).quota(QUOTA);
    let member = start_ready(options.clone()).await;
    assert_eq!(fill(&member).await, Error::NoSpace);
    let alarm = Alarm { member: MemberId(1), kind: AlarmKind::NoSpace };
    assert_eq!(member.alarms().await.unwrap(), [alarm]);
    let lease = member.lease_grant(LeaseId::NONE, Duration::from_secs(60)).await;
    assert_eq!(lease, Err(Error::NoSpace));
    let nested = Txn::ops([Op::Txn(Txn::default().otherwise([Op::put("k", "v")]))]);
    assert_eq!(member.txn(nested).await, Err(Error::NoSpace), "even in a branch that is not run");

    // The alarm survives a crash, and everything that does not grow the state still works.
    member.kill().await;
    let member = start_ready(options).await;
    assert_eq!(member.alarms().await.unwrap(), [alarm]);
    let all = RangeRequest::new(KeyRange::prefix("fill/")).keys_only();
    assert!(member.range(all.clone()).await.unwrap().count > 10);
    let delete = Op::Delete { range: KeyRange::prefix("fill/"), prev_kv: false };
    let deleted = member.txn(Txn::ops([delete, Op::Range(all)])).await.unwrap().revision;
    // The steps of an operator of etcd.
    member.on_behalf(Caller::anonymous()).compact(deleted).await.unwrap();
    assert_eq!(member.alarms().await.unwrap(), [alarm]);
    assert_eq!(member.txn(Txn::put("k", "v")).await, Err(Error::NoSpace), "not by itself");
    member.defragment().await.unwrap();
    assert!(member.size().await.unwrap() < QUOTA / 2);
    assert_eq!(member.disarm(alarm).await.unwrap(), []);
    member.txn(Txn::put("k", "v")).await.unwrap();
}

/// Hands out numbers; refuses odd names.
#[derive(Debug)]
struct Tickets;

impl Machine for Tickets {
    fn name(&self) -> &'static str {
        "tickets"
    }

    fn apply(&self, state: &MachineView<'_>, name: Bytes) -> Result<MachineEffects, MachineError> {
        if name.is_empty() {
            return Err(MachineError::Refused("a ticket has a name".to_owned()));
        }
        let key = [b"tickets/", &name[..]].concat();
        let last = state
            .get(&key)?
            .map_or(0, |kv| String::from_utf8_lossy(&kv.value).parse::<u64>().unwrap_or(0));
        let next = (last + 1).to_string();
        Ok(MachineEffects::answer(next.clone()).op(Op::put(key, next)))
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn commands_of_the_application_run_once_each_whichever_member_takes_them() {
    let (_root, members) = cluster(3, |it| it.machine(Arc::new(Tickets))).await;
    let draws = (0..60).map(|n| members[n % 3].execute("tickets", "a"));
    let mut drawn: Vec<u64> = join_all(draws)
        .await
        .into_iter()
        .map(|done| String::from_utf8_lossy(&done.unwrap().answer).parse().unwrap())
        .collect();
    drawn.sort_unstable();
    assert_eq!(drawn, (1..=60).collect::<Vec<_>>(), "every number once");
    let found = members[2].range(RangeRequest::key("tickets/a")).await.unwrap();
    assert_eq!((found.kvs[0].version, &*found.kvs[0].value), (60, &b"60"[..]));

    let refused = members[1].execute("tickets", "").await.unwrap_err();
    let reason = "a ticket has a name".to_owned();
    assert_eq!(refused, Error::Refused { machine: "tickets".to_owned(), reason });
    let unknown = members[1].execute("lottery", "a").await.unwrap_err();
    assert!(matches!(unknown, Error::Invalid { .. }), "{unknown}");

    let revision = members[0].status().revision;
    for member in &members {
        same([&members[0], member], revision).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_request_that_is_sent_twice_is_applied_once_also_by_another_leader() {
    let (_root, members) = cluster(3, |it| it).await;
    let request = Txn::put("k", "v").identified(RequestId(0x1234));
    let first = members[1].txn(request.clone()).await.unwrap();
    assert_eq!(members[2].txn(request.clone()).await.unwrap(), first);
    members[0].kill().await;
    // The member that receives the request may not know yet that the leader is dead. The outcome is
    // unknown then, and the same request is sent again.
    let again = async || members[1].txn(request.clone()).await;
    assert_eq!(eventually("the outcome is known", again).await, first);
    let found = members[2].range(RangeRequest::key("k")).await.unwrap();
    assert_eq!((found.revision, found.kvs[0].version), (Revision(2), 1));
}

/// Lets a manual clock run in real time, so that it can also be advanced.
fn let_go(clock: &Arc<ManualClock>) -> TaskSet {
    let (clock, real) = (Arc::clone(clock), SystemClock::shared());
    let tasks = TaskSet::new();
    tasks.spawn(async move {
        let mut last = real.now();
        loop {
            real.sleep(Duration::from_millis(1)).await;
            let now = real.now();
            clock.advance(now - last);
            last = now;
        }
    });
    tasks
}

async fn with_clock(root: &Path, clock: &Arc<ManualClock>) -> Vec<Member> {
    let addresses = free_addresses(3);
    let mut members = Vec::new();
    for id in 1..=3 {
        let seams = Seams { clock: Arc::clone(clock) as _, ..Seams::system() };
        members.push(Member::start(options(root, id, &addresses), seams).await.unwrap());
    }
    leader_first(members).await
}

async fn hand_over(members: &[Member]) -> &Member {
    let leading = || members.iter().find(|member| member.status().leading().is_some());
    let old = eventually("one of them leads", async || leading().map(Member::id)).await;
    let heir = members.iter().find(|member| member.id() != old).unwrap();
    eventually("the other one leads", async || {
        let leader = leading().filter(|leader| leader.id() != heir.id());
        if let Some(leader) = leader {
            leader.transfer_leadership(heir.id()).await;
        }
        heir.status().leading().is_some()
    })
    .await;
    heir
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_remaining_ttl_is_handed_over_and_a_renewal_resets_it() {
    let root = tempfile::tempdir().unwrap();
    let clock = ManualClock::new();
    let _going = let_go(&clock);
    let members = with_clock(root.path(), &clock).await;
    let ttl = Duration::from_secs(1000);
    let lease = members[1].lease_grant(LeaseId::NONE, ttl).await.unwrap().id;
    assert!(members[1].lease_time_to_live(lease).await.unwrap().remaining <= ttl);
    clock.advance(Duration::from_secs(700));
    let slack = Duration::from_secs(10);

    let leader = hand_over(&members).await;
    let left = leader.lease_time_to_live(lease).await.unwrap();
    assert_eq!(left.granted, ttl);
    let kept = Duration::from_secs(300);
    assert!(left.remaining >= kept && left.remaining < kept + slack, "{:?}", left.remaining);

    // Renewed under the second leader, the lease has its full TTL under the third.
    assert_eq!(members[2].lease_keep_alive(lease).await.unwrap(), ttl);
    clock.advance(Duration::from_secs(100));
    let leader = hand_over(&members).await;
    let left = leader.lease_time_to_live(lease).await.unwrap().remaining;
    let kept = Duration::from_secs(900);
    assert!(left >= kept && left < kept + slack, "{left:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_only_voter_renews_leases_without_waiting() {
    let (_root, members) = cluster(1, |it| it).await;
    let (member, ttl) = (&members[0], Duration::from_secs(60));
    let lease = member.lease_grant(LeaseId::NONE, ttl).await.unwrap().id;
    // The new leader has taken over the leases by then.
    assert_eq!(member.lease_keep_alive(lease).await, Ok(ttl));
    assert_eq!(member.core().renew_now(lease), Some(Ok(ttl)));
    let unknown = LeaseId(7);
    assert_eq!(member.core().renew_now(unknown), Some(Err(Error::LeaseNotFound(unknown))));
}
