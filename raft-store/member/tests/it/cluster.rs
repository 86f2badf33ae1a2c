//! Members in this process, for tests.

use quorate_member::{Member, MemberOptions, Timing};
use quorate_seams::{Seams, SystemClock, unused_loopback};
use quorate_store::Store;
use quorate_types::{ClusterId, MemberId};
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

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
    let mut members = Vec::new();
    for (id, _) in (1..).zip(addresses) {
        members.push(start(options(root, id, addresses)).await);
    }
    members
}

/// A ready cluster with `count` members.
pub(crate) async fn cluster(root: PathBuf, count: u64) -> Vec<Member> {
    let members = start_all(&root, &free_addresses(usize::try_from(count).unwrap())).await;
    all_ready(&members).await;
    members
}

/// A ready cluster of three, the leader first, in which requests fail early without a quorum.
pub(crate) async fn impatient(root: &Path) -> Vec<Member> {
    let addresses = free_addresses(3);
    let mut members = Vec::new();
    for id in 1..=3 {
        let mut options = options(root, id, &addresses);
        // Longer than an election, even if the machine is busy.
        options.request_timeout = Some(Duration::from_secs(3));
        members.push(start(options).await);
    }
    all_ready(&members).await;
    leader_first(members).await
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
