//! A server that runs, but is of no use as the leader.

use futures::future::try_join_all;
use quorate::Cluster;
use quorate::runtime::Secret;
use quorate::store::Txn;
use quorate_test_support::eventually;
use quorate_test_support::failing_disk::{Condition, FailingDisk};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_server_whose_disk_hangs_stops_leading() {
    let dir = tempfile::tempdir().unwrap();
    let addresses = quorate_seams::unused_loopback(3).unwrap();
    let addresses: Vec<_> = addresses.iter().map(ToString::to_string).collect();
    let secret = Secret::generate();
    let disks: [FailingDisk; 3] = Default::default();
    let start = |number: usize| {
        let builder = Cluster::builder().data_dir(dir.path().join(number.to_string())).bare();
        let builder = builder.seeds(&addresses[number], &addresses, secret.clone());
        builder.seams(disks[number].seams()).start()
    };
    let servers = try_join_all((0..3).map(start)).await.unwrap();
    let leader = || servers.iter().position(|it| it.handle().is_leader());
    let hung = eventually("a leader", async || leader()).await;
    disks[hung].set(Condition::Hung);
    let store = servers[(hung + 1) % 3].store();
    eventually("a write", async || store.txn(Txn::put("/test/key", "meanwhile")).await).await;
    eventually("another leader", async || leader().is_some_and(|it| it != hung)).await;
    eventually("a write", async || store.txn(Txn::put("/test/key", "after")).await).await;
    disks[hung].set(Condition::Healthy);
    try_join_all(servers.into_iter().map(Cluster::shutdown)).await.unwrap();
}
