//! Members in this process, for tests.

use quorate_member::{Member, MemberOptions, MembershipError, Timing};
use quorate_seams::{Seams, SystemClock, unused_loopback};
use quorate_store::Store;
use quorate_test_support::eventually;
use quorate_types::{ClusterId, MemberId, Revision};
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::Path;
use std::time::Duration;
use tempfile::TempDir;

pub(crate) const TIMEOUT: Duration = Duration::from_secs(30);

/// Unused loopback addresses. While a member of another test is down, its port must not be taken by
/// a member that its peers would call instead.
pub(crate) fn free_addresses(count: usize) -> Vec<SocketAddr> {
    unused_loopback(count).unwrap()
}

pub(crate) fn peers(addresses: &[SocketAddr]) -> BTreeMap<MemberId, String> {
    (1..).map(MemberId).zip(addresses.iter().map(ToString::to_string)).collect()
}

/// Fast elections, but slow enough that a busy member is not taken for dead, because the tests send
/// each request only once.
fn timing(members: usize) -> Timing {
    let millis = Duration::from_millis;
    match members {
        1 => Timing::fast(),
        _ => {
            Timing { heartbeat: millis(50), election_min: millis(600), election_max: millis(1200) }
        }
    }
}

/// Options of member `id` in a cluster with these addresses.
pub(crate) fn options(root: &Path, id: u64, addresses: &[SocketAddr]) -> MemberOptions {
    let listen = addresses[usize::try_from(id).unwrap() - 1];
    let dir = root.join(format!("member-{id}"));
    let log = quorate_log::Options { segment_bytes: 1 << 20, ..Default::default() };
    MemberOptions::new(ClusterId(7), MemberId(id), dir, listen)
        .peers(peers(addresses))
        .timing(timing(addresses.len()))
        .log(log)
}

/// Options of the only member of a cluster, and their directory.
pub(crate) fn lone() -> (TempDir, MemberOptions) {
    let root = tempfile::tempdir().unwrap();
    let options = options(root.path(), 1, &free_addresses(1));
    (root, options)
}

pub(crate) async fn start(options: MemberOptions) -> Member {
    Member::start(options, Seams::system()).await.unwrap()
}

/// Starts a member, and waits until it is ready.
pub(crate) async fn start_ready(options: MemberOptions) -> Member {
    let member = start(options).await;
    member.wait_ready(TIMEOUT).await.unwrap();
    member
}

/// Waits until all members are ready.
pub(crate) async fn all_ready(members: &[Member]) {
    for member in members {
        member.wait_ready(TIMEOUT).await.unwrap();
    }
}

/// Starts a member on each of the addresses, with ids from one.
pub(crate) async fn start_all(root: &Path, addresses: &[SocketAddr]) -> Vec<Member> {
    start_each(addresses.len(), |id| options(root, id, addresses)).await
}

/// Starts `count` members with the options for their ids.
pub(crate) async fn start_each(
    count: usize,
    options: impl Fn(u64) -> MemberOptions,
) -> Vec<Member> {
    let mut members = Vec::new();
    for id in (1..).take(count) {
        members.push(start(options(id)).await);
    }
    members
}

/// A ready cluster with `count` members, the leader first, and its directory.
pub(crate) async fn cluster(
    count: usize,
    adapt: impl Fn(MemberOptions) -> MemberOptions,
) -> (TempDir, Vec<Member>) {
    let (root, addresses) = (tempfile::tempdir().unwrap(), free_addresses(count));
    let members = start_each(count, |id| adapt(options(root.path(), id, &addresses))).await;
    all_ready(&members).await;
    (root, leader_first(members).await)
}

/// Lets requests fail early without a quorum.
pub(crate) fn impatient(mut options: MemberOptions) -> MemberOptions {
    // Longer than an election, even if the machine is busy.
    options.request_timeout = Some(Duration::from_secs(3));
    options
}

/// Sorts the leader to the front.
pub(crate) async fn leader_first(mut members: Vec<Member>) -> Vec<Member> {
    let clock = SystemClock::shared();
    let give_up = clock.now() + TIMEOUT;
    while members.iter().all(|member| member.status().leading().is_none()) {
        assert!(clock.now() < give_up, "never: one member leads");
        clock.sleep(Duration::from_millis(5)).await;
    }
    members.sort_by_key(|member| member.status().leading().is_none());
    members
}

pub(crate) fn joining(root: &Path, id: u64, addresses: &[SocketAddr]) -> MemberOptions {
    options(root, id, addresses).peers(BTreeMap::new()).join()
}

/// Promotes a learner as soon as it has caught up.
pub(crate) async fn promote(via: &Member, id: MemberId) {
    eventually("the learner has caught up", async || match via.promote(id).await {
        Ok(_) | Err(MembershipError::NotLearner { .. }) => true,
        Err(MembershipError::NotReady { .. } | MembershipError::InProgress) => false,
        Err(error) => panic!("{error}"),
    })
    .await;
}

/// Waits until the second member has reached a revision, and compares the hashes of both.
pub(crate) async fn same(members: [&Member; 2], revision: Revision) {
    eventually("it has caught up", async || members[1].status().revision >= revision).await;
    let [one, other] = members;
    assert_eq!(one.hash_kv(revision).await.unwrap(), other.hash_kv(revision).await.unwrap());
}
