//! Membership changes of members with processes of their own.

use crate::{LIMIT, eventually};
use quorate::member::Role;
use quorate::store::{RangeRequest, Txn};
use quorate::{Cluster, ClusterBuilder, Peers};
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::Path;

fn member(dir: &Path, name: &str, peers: Peers) -> ClusterBuilder {
    Cluster::builder().data_dir(dir.join(name)).peers(peers).bare()
}

/// The number of members that vote, as this one knows.
async fn voters(cluster: &Cluster) -> usize {
    let members = cluster.maintenance().members().await;
    members.iter().filter(|member| member.role == Role::Voter).count()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_lost_member_is_replaced_by_one_of_another_name() {
    let _alone = crate::alone();
    let dir = tempfile::tempdir().unwrap();
    let addresses = quorate_seams::unused_loopback(4).unwrap();
    let of = |names: [usize; 3]| -> BTreeMap<String, SocketAddr> {
        names.into_iter().map(|at| (["a", "b", "c", "d"][at].to_owned(), addresses[at])).collect()
    };
    let start =
        |name: &'static str| member(dir.path(), name, Peers::new(name, of([0, 1, 2]))).start();
    let (a, b, c) = tokio::join!(start("a"), start("b"), start("c"));
    let (a, b, c) = (a.unwrap(), b.unwrap(), c.unwrap());
    a.store().txn(Txn::put("key", "value")).await.unwrap();
    assert_eq!(a.maintenance().members().await.len(), 3);

    let joining = || member(dir.path(), "d", Peers::new("d", of([0, 1, 3])).join()).start();
    let unknown = joining().await.unwrap_err().to_string();
    assert!(unknown.contains("add it first"), "{unknown}");
    c.shutdown().await.unwrap();
    a.maintenance().remove_member("c").await.unwrap();
    a.maintenance().add_member("d", addresses[3]).await.unwrap();
    let d = joining().await.unwrap();
    eventually("the new member votes", async || {
        let members = d.maintenance().members().await;
        let voters = members.iter().filter(|member| member.role == Role::Voter);
        let mut names: Vec<&str> = voters.map(|member| &*member.name).collect();
        names.sort_unstable();
        names == ["a", "b", "d"]
    })
    .await;
    let found = d.store().range(RangeRequest::key("key")).await.unwrap();
    assert_eq!(found.kvs[0].value, "value");
    d.ready(LIMIT).await.unwrap();
    for cluster in [a, b, d] {
        cluster.shutdown().await.unwrap();
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_removed_member_ends_and_does_not_start_again() {
    let _alone = crate::alone();
    let dir = tempfile::tempdir().unwrap();
    let addresses = quorate_seams::unused_loopback(3).unwrap();
    let peers: BTreeMap<String, SocketAddr> =
        ["a", "b", "c"].map(str::to_owned).into_iter().zip(addresses).collect();
    let start =
        |name: &'static str| member(dir.path(), name, Peers::new(name, peers.clone())).start();
    let (a, b, c) = tokio::join!(start("a"), start("b"), start("c"));
    let (a, b, c) = (a.unwrap(), b.unwrap(), c.unwrap());
    a.maintenance().remove_member("c").await.unwrap();
    let reason = c.failed().await.to_string();
    assert!(reason.contains(" (c): was removed from its cluster"), "{reason}");
    c.shutdown().await.unwrap();
    let reason = start("c").await.unwrap_err().to_string();
    assert!(reason.contains("was removed from its cluster"), "{reason}");
    for cluster in [a, b] {
        cluster.shutdown().await.unwrap();
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn peers_follow_a_moved_member_despite_stale_configuration() {
    let _alone = crate::alone();
    let dir = tempfile::tempdir().unwrap();
    let addresses = quorate_seams::unused_loopback(4).unwrap();
    let start = |name: &'static str, of_c: SocketAddr| {
        let peers =
            ["a", "b", "c"].map(str::to_owned).into_iter().zip([addresses[0], addresses[1], of_c]);
        member(dir.path(), name, Peers::new(name, peers.collect())).start()
    };
    let (old, new) = (addresses[2], addresses[3]);
    let (a, b, c) = tokio::join!(start("a", old), start("b", old), start("c", old));
    let (a, b) = (a.unwrap(), b.unwrap());
    c.unwrap().shutdown().await.unwrap();
    // An address for documentation, which no machine has.
    let error = start("c", "192.0.2.1:2380".parse().unwrap()).await.unwrap_err().to_string();
    assert!(
        error.contains("(c): cannot listen") && error.contains("the new one in its peers"),
        "{error}"
    );

    let c = start("c", new).await.unwrap();
    eventually("the new address is recorded", async || {
        a.maintenance().members().await.iter().any(|member| member.addr == new.to_string())
    })
    .await;
    b.shutdown().await.unwrap();
    a.shutdown().await.unwrap();
    // It starts only with a majority, so only if it finds c.
    let a = start("a", old).await.unwrap();
    a.store().txn(Txn::put("key", "value")).await.unwrap();
    for cluster in [a, c] {
        cluster.shutdown().await.unwrap();
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_moved_member_can_add_members() {
    let _alone = crate::alone();
    let dir = tempfile::tempdir().unwrap();
    let any: SocketAddr = "127.0.0.1:0".parse().unwrap();
    let alone = Peers::new("a", [("a".to_owned(), any)].into());
    member(dir.path(), "a", alone).start().await.unwrap().shutdown().await.unwrap();

    let addresses = quorate_seams::unused_loopback(2).unwrap();
    let peers: BTreeMap<String, SocketAddr> =
        ["a", "b"].map(str::to_owned).into_iter().zip(addresses.clone()).collect();
    let start = |name: &'static str| {
        member(dir.path(), name, Peers::new(name, peers.clone()).join()).start()
    };
    let a = start("a").await.unwrap();
    a.maintenance().add_member("b", addresses[1]).await.unwrap();
    let b = start("b").await.unwrap();
    eventually("the new member votes", async || voters(&b).await == 2).await;
    for cluster in [a, b] {
        cluster.shutdown().await.unwrap();
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn membership_cannot_change_without_a_running_member() {
    let dir = tempfile::tempdir().unwrap();
    let address = quorate::seams::unused_loopback(1).unwrap()[0];
    let peers = Peers::new("a", [("a".to_owned(), address)].into());
    let cluster =
        Cluster::builder().data_dir(dir.path()).peers(peers).bare().start().await.unwrap();
    cluster.kill_member(cluster.maintenance().members().await[0].id).await.unwrap();
    let unknown = cluster.maintenance().remove_member("b").await.unwrap_err().to_string();
    assert!(unknown.contains("no member of the store runs"), "{unknown}");
    cluster.shutdown().await.unwrap();
}
