//! Machines on several members, in snapshots and in backups.

use crate::bank::{Bank, Command, deposit, only};
use crate::cluster::{Cluster, TIMEOUT, id};
use quorate_machine::{Client, Error, Machines};
use quorate_member::{ClusterMember, Member, MemberOptions, Restore, Role, restore};
use quorate_seams::{Seams, spawn};
use quorate_store::{Store, Txn};
use quorate_test_support::{eventually, soon};
use quorate_types::ClusterId;
use std::sync::Arc;

#[tokio::test(flavor = "multi_thread")]
async fn a_command_is_one_log_entry_and_a_panic_stops_no_member() {
    let release = only(Bank::<1>);
    let cluster = Cluster::start(&[&release; 3]).await;
    for (sum, at) in (1..).zip(0..3) {
        let bank = cluster.client::<Bank<1>>(at);
        assert!(matches!(bank.execute(Command::Panic).await, Err(Error::Panicked { .. })));
        assert_eq!(bank.execute(deposit("a", 1)).await.unwrap(), Ok(sum));
        assert_eq!(cluster.client::<Bank<1>>((at + 1) % 3).get("a").await.unwrap(), Some(sum));
    }
    cluster.agrees().await;

    let leader = cluster.leader().await;
    let last = || cluster.member(leader).core().consensus().applied().borrow().unwrap().0;
    cluster.member(leader).wait_ready(TIMEOUT).await.unwrap();
    let before = last();
    for _ in 0..10 {
        cluster.client::<Bank<1>>(leader).execute(deposit("a", 1)).await.unwrap().unwrap();
    }
    cluster.member(leader).wait_ready(TIMEOUT).await.unwrap();
    assert_eq!(last() - before, 10);
}

#[tokio::test(flavor = "multi_thread")]
async fn commands_with_ids_are_applied_once_although_the_leader_dies() {
    let release = only(Bank::<1>);
    let cluster = Cluster::start(&[&release; 3]).await;
    let leader = cluster.leader().await;
    let bank = cluster.client::<Bank<1>>((leader + 1) % 3);
    let deposits = |bank: Client<Bank<1>>| async move {
        for _ in 0..50 {
            bank.execute_once(bank.request_id(), deposit("a", 1)).await.unwrap().unwrap();
        }
    };
    let writers: Vec<_> = (0..8).map(|_| spawn(deposits(bank.clone()))).collect();
    eventually("the balance grows", async || bank.get("a").await.unwrap() > Some(20)).await;
    cluster.member(leader).kill().await;
    for writer in writers {
        soon(writer.join()).await.unwrap();
    }
    assert_eq!(bank.get("a").await.unwrap(), Some(400));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_snapshot_has_the_state_the_version_and_the_requests() {
    let release = only(Bank::<2>);
    let mut cluster = Cluster::start(&[&release]).await;
    let (first, bank) = (cluster.member(0).clone(), cluster.client::<Bank<2>>(0));
    let request = bank.request_id();
    assert_eq!(bank.execute_once(request, deposit("a", 1)).await.unwrap(), Ok(2));
    while first.core().log().state().purged.is_none() {
        bank.execute(deposit("b", 1)).await.unwrap().unwrap();
    }
    cluster.launch(1, &release).await;
    first.add_learner(id(1), cluster.addresses[1].to_string()).await.unwrap();
    cluster.publish(1).await.unwrap();
    assert!(cluster.member(1).metrics().await.unwrap().snapshots.received > 0);

    let bank = cluster.client::<Bank<2>>(1);
    assert_eq!(bank.execute_once(request, deposit("a", 1)).await.unwrap(), Ok(2));
    assert_eq!(bank.execute(deposit("a", 1)).await.unwrap(), Ok(4));
    cluster.agrees().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_backup_has_the_state_the_version_and_the_requests() {
    let (release, seams) = (only(Bank::<2>), Seams::system());
    let cluster = Cluster::start(&[&release]).await;
    let bank = cluster.client::<Bank<2>>(0);
    let request = bank.request_id();
    assert_eq!(bank.execute_once(request, deposit("a", 1)).await.unwrap(), Ok(2));
    let (file, dir) = (cluster.dir.path().join("backup"), cluster.dir.path().join("restored"));
    cluster.member(0).backup(&file).await.unwrap();

    let addr = cluster.addresses[1];
    let members = vec![ClusterMember::new(id(8), addr.to_string(), Role::Voter)];
    restore(file, &dir, Restore::new(ClusterId(8), id(8), members), seams.clone()).await.unwrap();
    let options = release.install(MemberOptions::new(ClusterId(8), id(8), dir, addr));
    let member = Member::start(options, seams.clone()).await.unwrap();
    member.wait_ready(TIMEOUT).await.unwrap();
    let _task = release.publish(member.core(), &seams).await.unwrap();
    let bank = release.client::<Bank<2>>(member.store(), Arc::new(member.core().clone()), &seams);
    let bank = bank.unwrap();
    assert_eq!(bank.execute_once(request, deposit("a", 1)).await.unwrap(), Ok(2));
    assert_eq!(bank.execute(deposit("a", 1)).await.unwrap(), Ok(4));
    member.shutdown().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn the_hash_covers_the_state() {
    let mut hashes = Vec::new();
    for amount in [1, 1, 2] {
        let cluster = Cluster::start(&[&only(Bank::<1>)]).await;
        cluster.reaches_version_7().await;
        let member = cluster.member(0);
        // A command would also store the random id of its session.
        member.txn(Txn::put("/quorate/machines/bank/state/a", amount.to_string())).await.unwrap();
        hashes.push(member.hash_kv(member.status().revision).await.unwrap().hash);
    }
    assert!(hashes[0] == hashes[1] && hashes[1] != hashes[2], "{hashes:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_start_writes_only_what_has_changed() {
    let none = Machines::default();
    let mut cluster = Cluster::start(&[&none]).await;
    cluster.restart(0, &only(Bank::<1>)).await.unwrap();
    cluster.client::<Bank<1>>(0).execute(deposit("a", 1)).await.unwrap().unwrap();
    let before = cluster.member(0).status().revision;
    cluster.restart(0, &only(Bank::<1>)).await.unwrap();
    assert_eq!(cluster.member(0).status().revision, before);
}
