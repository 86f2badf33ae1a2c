//! Membership changes of members with processes of their own.

use crate::{LIMIT, addresses, eventually, read, says, shut_down};
use quorate::member::Role;
use quorate::store::Txn;
use quorate::{Cluster, ClusterBuilder, Peers};
use std::net::SocketAddr;
use std::path::Path;

fn member(dir: &Path, name: &str, peers: Peers) -> ClusterBuilder {
    Cluster::builder().data_dir(dir.join(name)).peers(peers).bare()
}

/// The names of the members that vote, as this one knows.
async fn voters(cluster: &Cluster) -> Vec<String> {
    let members = cluster.maintenance().members().await.into_iter();
    let mut names: Vec<_> = members.filter(|it| it.role == Role::Voter).map(|it| it.name).collect();
    names.sort();
    names
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_lost_member_is_replaced_by_one_of_another_name() {
    let (_alone, dir) = crate::alone();
    let all = addresses(&["a", "b", "c", "d"]);
    let without = |gone: &str| all.clone().into_iter().filter(|(name, _)| name != gone).collect();
    let start = |name| member(dir.path(), name, Peers::new(name, without("d"))).start();
    let (a, b, c) = tokio::try_join!(start("a"), start("b"), start("c")).unwrap();
    a.store().txn(Txn::put("key", "value")).await.unwrap();
    assert_eq!(a.maintenance().members().await.len(), 3);

    let joining = || member(dir.path(), "d", Peers::new("d", without("c")).join()).start();
    says(joining().await.unwrap_err(), "add it first");
    c.shutdown().await.unwrap();
    a.maintenance().remove_member("c").await.unwrap();
    a.maintenance().add_member("d", all["d"]).await.unwrap();
    let d = joining().await.unwrap();
    eventually("the new member votes", async || voters(&d).await == ["a", "b", "d"]).await;
    assert_eq!(read(&d).await, "value");
    d.ready(LIMIT).await.unwrap();
    shut_down([a, b, d]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_removed_member_ends_and_does_not_start_again() {
    let (_alone, dir) = crate::alone();
    let peers = addresses(&["a", "b", "c"]);
    let start = |name| member(dir.path(), name, Peers::new(name, peers.clone())).start();
    let (a, b, c) = tokio::try_join!(start("a"), start("b"), start("c")).unwrap();
    a.maintenance().remove_member("c").await.unwrap();
    says(c.failed().await, " (c): was removed from its cluster");
    c.shutdown().await.unwrap();
    says(start("c").await.unwrap_err(), "was removed from its cluster");
    shut_down([a, b]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn peers_follow_a_moved_member_despite_stale_configuration() {
    let (_alone, dir) = crate::alone();
    let addresses = quorate_seams::unused_loopback(4).unwrap();
    let start = |name: &'static str, of_c: SocketAddr| {
        let peers =
            ["a", "b", "c"].map(str::to_owned).into_iter().zip([addresses[0], addresses[1], of_c]);
        member(dir.path(), name, Peers::new(name, peers.collect())).start()
    };
    let (old, new) = (addresses[2], addresses[3]);
    let (a, b, c) = tokio::try_join!(start("a", old), start("b", old), start("c", old)).unwrap();
    c.shutdown().await.unwrap();
    // An address for documentation, which no machine has.
    let error = start("c", "192.0.2.1:2380".parse().unwrap()).await.unwrap_err().to_string();
    says(&error, "(c): cannot listen");
    says(&error, "the new one in its peers");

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
    shut_down([a, c]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_moved_member_can_add_members() {
    let (_alone, dir) = crate::alone();
    let any: SocketAddr = "127.0.0.1:0".parse().unwrap();
    let alone = Peers::new("a", [("a".to_owned(), any)].into());
    member(dir.path(), "a", alone).start().await.unwrap().shutdown().await.unwrap();

    let peers = addresses(&["a", "b"]);
    let start = |name| member(dir.path(), name, Peers::new(name, peers.clone()).join()).start();
    let a = start("a").await.unwrap();
    a.maintenance().add_member("b", peers["b"]).await.unwrap();
    let b = start("b").await.unwrap();
    eventually("the new member votes", async || voters(&b).await.len() == 2).await;
    shut_down([a, b]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn membership_cannot_change_without_a_running_member() {
    let dir = tempfile::tempdir().unwrap();
    let peers = Peers::new("a", addresses(&["a"]));
    let cluster =
        Cluster::builder().data_dir(dir.path()).peers(peers).bare().start().await.unwrap();
    cluster.kill_member(cluster.maintenance().members().await[0].id).await.unwrap();
    let unknown = cluster.maintenance().remove_member("b").await.unwrap_err().to_string();
    assert!(unknown.contains("no member of the store runs"), "{unknown}");
    cluster.shutdown().await.unwrap();
}
