//! Forced and restored clusters meet their former members, which have the same ids and addresses.

use crate::cluster::{
    all_ready, free_addresses, joining, options, peers, promote, start, start_all, start_ready,
};
use crate::log_damage::damage;
use quorate_member::{
    ClusterMember, Member, MemberOptions, Restore, Role, force_new_cluster, restore,
};
use quorate_seams::Seams;
use quorate_store::{RangeRequest, Store, Txn};
use quorate_test_support::{eventually, soon};
use quorate_types::MemberId;
use std::fs;
use std::net::SocketAddr;

/// Three stopped members with the keys `early` and `late`, and a backup with the first of them.
struct Site {
    root: tempfile::TempDir,
    addresses: Vec<SocketAddr>,
}

impl Site {
    async fn new() -> Self {
        let site = Self { root: tempfile::tempdir().unwrap(), addresses: free_addresses(3) };
        let members = start_all(site.root.path(), &site.addresses).await;
        put(&members, "early").await;
        members[0].backup(site.root.path().join("backup")).await.unwrap();
        put(&members, "late").await;
        kill(&members).await;
        site
    }

    fn options(&self, id: u64) -> MemberOptions {
        options(self.root.path(), id, &self.addresses)
    }

    async fn start(&self, id: u64) -> Member {
        start(self.options(id)).await
    }

    async fn force(&self, id: u64) -> Member {
        let own = self.options(id);
        force_new_cluster(own.clone(), own.listen.to_string(), Seams::system()).await.unwrap();
        start_ready(own).await
    }

    async fn restore(&self, ids: &[u64]) {
        for id in ids {
            let MemberOptions { cluster, id, data_dir, log, .. } = self.options(*id);
            let voter = |(id, addr)| ClusterMember::new(id, addr, Role::Voter);
            let members = peers(&self.addresses).into_iter().map(voter).collect();
            let to = Restore { cluster, id, members, log };
            fs::remove_dir_all(&data_dir).unwrap();
            restore(self.root.path().join("backup"), data_dir, to, Seams::system()).await.unwrap();
        }
    }
}

/// Returns once all of these members have the key.
async fn put(members: &[Member], key: &'static str) {
    eventually("the put succeeds", async || members[0].txn(Txn::put(key, "")).await).await;
    all_ready(members).await;
}

async fn kill(members: &[Member]) {
    for member in members {
        member.kill().await;
    }
}

async fn keys(member: &Member) -> String {
    let found = eventually("it reads", async || member.range(RangeRequest::prefix("")).await).await;
    found.kvs.iter().map(|kv| String::from_utf8_lossy(&kv.key)).collect::<Vec<_>>().join(" ")
}

async fn assert_refused(member: Member) {
    let reason = soon(member.ended()).await.unwrap_err().to_string();
    assert!(reason.contains("belongs to another lineage"), "{reason}");
    member.kill().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_forced_member_keeps_its_writes_and_its_former_members_end() {
    let site = Site::new().await;
    let forced = [site.force(1).await];
    put(&forced, "ours").await;
    kill(&forced).await;
    let former = [site.start(2).await, site.start(3).await];
    put(&former, "theirs").await;

    let forced = start_ready(site.options(1)).await;
    let term = forced.status().term;
    for member in former {
        assert_refused(member).await;
    }
    assert_refused(site.start(2).await).await;
    assert_eq!(keys(&forced).await, "early late ours");
    assert_eq!(forced.status().term, term);

    // A member that has joined the new lineage is a former member of the next one.
    fs::remove_dir_all(site.options(2).data_dir).unwrap();
    let joined = start(joining(site.root.path(), 2, &site.addresses)).await;
    forced.add_learner(MemberId(2), site.addresses[1].to_string()).await.unwrap();
    promote(&forced, MemberId(2)).await;
    assert_eq!(keys(&joined).await, "early late ours");
    forced.kill().await;
    let _forced_again = site.force(1).await;
    assert_refused(joined).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn each_restore_of_one_backup_is_a_new_lineage() {
    let site = Site::new().await;
    site.restore(&[1, 2]).await;
    let first = [site.start(1).await, site.start(2).await];
    put(&first, "first").await;
    assert_refused(site.start(3).await).await;
    assert_eq!(keys(&first[1]).await, "early first");
    kill(&first).await;

    // Member 1 would have a majority again with member 3, whose log it has never seen.
    let former = site.start(1).await;
    site.restore(&[2, 3]).await;
    let second = [site.start(3).await, site.start(2).await];
    put(&second, "second").await;
    assert_refused(former).await;
    site.restore(&[1]).await;
    assert_eq!(keys(&site.start(1).await).await, "early second");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_restored_member_that_starts_late_completes_a_majority_and_heals_from_it() {
    let site = Site::new().await;
    site.restore(&[1, 2, 3]).await;
    let founders = [site.start(1).await, site.start(2).await];
    put(&founders, "ours").await;
    kill(&founders).await;
    let _founder = site.start(1).await;
    let late = site.start(3).await;
    assert_eq!(keys(&late).await, "early ours");
    late.kill().await;
    fs::remove_dir_all(site.options(3).data_dir.join("state")).unwrap();
    let rebuilt = site.start(3).await;
    assert_eq!(keys(&rebuilt).await, "early ours");

    for value in ["value 1.", "value 2.", "value 3."] {
        eventually("the put succeeds", async || rebuilt.txn(Txn::put("ours", value)).await).await;
    }
    rebuilt.kill().await;
    fs::remove_dir_all(site.options(3).data_dir.join("state")).unwrap();
    damage(&site.options(3), 1, 1);
    assert_eq!(keys(&site.start(3).await).await, "early ours");
}
