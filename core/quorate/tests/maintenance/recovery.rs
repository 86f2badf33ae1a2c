//! Whatever is restored, forced, wiped or copied, servers that join with a token stay one cluster.

use crate::servers::{host, joining, members, replicates, server};
use crate::{eventually, read, refusal, says, shut_down};
use quorate::client::{Call, Channel, ClientOptions};
use quorate::kinds::Namespace;
use quorate::resources::Kind;
use quorate::store::Txn;
use quorate::types::ObjectKey;
use quorate::{AdminClient, Cluster, ClusterBuilder, json};
use std::fs::{self, File};
use std::path::PathBuf;

/// Three machines with fixed addresses.
struct Site {
    dir: tempfile::TempDir,
    hosts: [String; 3],
    _alone: File,
}

impl Site {
    /// Also starts the servers a and b, and takes a backup between two writes.
    async fn start() -> (Self, [Cluster; 2]) {
        let (_alone, dir) = crate::alone();
        let site = Self { dir, hosts: [host(), host(), host()], _alone };
        let a = site.server("a").start().await.unwrap();
        let b = joining(site.server("b"), &a).start().await.unwrap();
        replicates(&a, &b, "before").await;
        a.maintenance().backup(site.path("backup")).await.unwrap();
        replicates(&a, &b, "after").await;
        (site, [a, b])
    }

    fn server(&self, name: &str) -> ClusterBuilder {
        server(self.dir.path(), name).advertise(&self.hosts["abc".find(name).unwrap()])
    }

    fn path(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }

    async fn restore(&self, name: &str) -> ClusterBuilder {
        self.server(name).offline().restore_in_place(self.path("backup")).await.unwrap()
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_backup_that_is_restored_on_each_server_gives_one_cluster() {
    let (site, old) = Site::start().await;
    says(refusal(site.restore("c").await).await, "already works at");
    replicates(&old[0], &old[1], "undisturbed").await;
    shut_down(old).await;
    says(refusal(site.server("c")).await, "outdated");
    let in_one_process = Cluster::builder().data_dir(site.path("a"));
    says(
        in_one_process.offline().restore_in_place(site.path("backup")).await.unwrap_err(),
        "belongs to a server",
    );

    let (a, b) = (site.restore("a").await, site.restore("b").await);
    let a = a.start().await.unwrap();
    says(refusal(joining(b, &a)).await, "already works at");
    let b = joining(site.server("b"), &a).start().await.unwrap();
    assert_eq!((members(&a).await.len(), &*read(&b).await), (2, "before"));
    shut_down([b, a]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn old_servers_that_return_with_a_majority_step_aside_and_join() {
    let (site, old) = Site::start().await;
    shut_down(old).await;
    // They do not know this address, and can be called only once they serve. If one of them stepped aside before the
    // other had started, that one would only find that it has no majority.
    site.restore("c").await.start().await.unwrap().shutdown().await.unwrap();
    let old = tokio::try_join!(site.server("a").start(), site.server("b").start()).unwrap();
    let c = site.server("c").start().await.unwrap();
    let ends = async |old: Cluster| {
        says(old.failed().await, c.api_url().unwrap());
        eventually("a refused write", async || {
            old.store().txn(Txn::put("key", "old")).await.is_err()
        })
        .await;
        drop(old.shutdown().await);
    };
    tokio::join!(ends(old.0), ends(old.1));
    c.shutdown().await.unwrap();
    says(refusal(site.server("a")).await, "outdated");

    let c = site.server("c").start().await.unwrap();
    let a = joining(site.server("a"), &c).start().await.unwrap();
    assert_eq!((members(&c).await, &*read(&a).await), (vec!["a".into(), "c".into()], "before"));
    shut_down([a, c]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_client_of_a_restored_cluster_is_refused_by_old_servers_that_know_nothing_of_it() {
    let (site, old) = Site::start().await;
    let former = old[0].api_url().unwrap().to_owned();
    shut_down(old).await;
    let c = site.restore("c").await.start().await.unwrap();
    let options = ClientOptions::new([c.api_url().unwrap(), &former]).unwrap();
    let options = options.trust(c.join_token().unwrap().trust());
    let [client, stranger] =
        [(); 2].map(|()| Channel::new(options.clone(), c.objects().seams().clock.clone()).unwrap());
    let call = Call::get("/version");
    assert_eq!(client.ask(&call).await.unwrap().0, 200);
    c.shutdown().await.unwrap();

    let old = tokio::try_join!(site.server("a").start(), site.server("b").start()).unwrap();
    assert_eq!(stranger.ask(&call).await.unwrap().0, 200);
    let (status, body) = client.ask(&call).await.unwrap();
    assert_eq!(status, 503);
    says(String::from_utf8(body).unwrap(), "this server is outdated");
    shut_down([old.1, old.0]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_last_server_names_the_cause_gives_a_backup_and_is_forced() {
    let (site, [a, b]) = Site::start().await;
    joining(site.server("c"), &a).start().await.unwrap().shutdown().await.unwrap();
    says(site.server("c").offline().force_new_cluster().await.unwrap_err(), "still works at");
    b.shutdown().await.unwrap();
    let admin = AdminClient::open(a.kubeconfig().unwrap()).unwrap();
    eventually("no majority", async || !admin.has_majority().await.unwrap()).await;
    // A client that fails over ends its other requests.
    let (store, other) = (a.store(), AdminClient::open(a.kubeconfig().unwrap()).unwrap());
    let (write, removal, backup) = tokio::join!(
        store.txn(Txn::put("other", "")),
        admin.remove_member("b"),
        other.backup(site.path("last"))
    );
    says(write.unwrap_err(), "no majority of the 3 voters; check that the others run");
    says(removal.unwrap_err(), "no majority of the 3 voters; check that the others run");
    backup.unwrap();
    let seen = store.status().revision;
    a.shutdown().await.unwrap();

    // The others learn this address only from `join`.
    let forced = site.server("a").advertise(host()).offline().force_new_cluster().await.unwrap();
    let a = forced.start().await.unwrap();
    assert!(a.store().status().compacted > seen, "old watches do not go on");
    let b = joining(site.server("b"), &a).start().await.unwrap();
    assert_eq!((members(&a).await.len(), &*read(&b).await), (2, "after"));
    shut_down([b, a]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn neither_a_copied_nor_a_wiped_server_serves() {
    let (site, [a, b]) = Site::start().await;
    a.shutdown().await.unwrap();
    let mut copy = std::process::Command::new("cp");
    assert!(copy.arg("-a").args([site.path("a"), site.path("c")]).status().unwrap().success());
    let a = site.server("a").start().await.unwrap();
    says(refusal(site.server("c").server_name("a")).await, "is a copy");
    a.shutdown().await.unwrap();

    fs::remove_dir_all(site.path("a/member")).unwrap();
    fs::remove_file(site.path("a/server.json")).unwrap();
    says(refusal(site.server("a")).await, "shows that it had one");
    fs::remove_dir_all(site.path("a")).unwrap();
    says(refusal(site.server("a")).await, "calls it as a member");
    b.shutdown().await.unwrap();
    says(refusal(site.server("a")).await, "founds no cluster");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nobody_without_the_token_of_servers_makes_one_step_aside() {
    let (_site, [a, b]) = Site::start().await;
    let options = ClientOptions::new(a.api_url()).unwrap().trust(a.join_token().unwrap().trust());
    let anonymous = Channel::new(options, a.objects().seams().clock.clone()).unwrap();
    let ask = async |uid: &str, proof: &str| -> serde_json::Value {
        let hello =
            json!({ "uid": uid, "cluster": 7, "revision": i64::MAX, "url": "", "proof": proof });
        let call = Call::post("/maintenance/join", json!({ "hello": hello }).to_string());
        serde_json::from_slice(&anonymous.ask(&call).await.unwrap().1).unwrap()
    };
    let default = a.objects().get(&Namespace::group_kind(), &ObjectKey::cluster("default")).await;
    let uid = default.unwrap().metadata.uid.unwrap();
    assert_eq!(ask("", "").await, json!(null));
    for proof in ["", &"0".repeat(64), a.join_token().unwrap().secret()] {
        eventually("an answer with a majority", async || {
            ask(uid.as_str(), proof).await["has_majority"] == true
        })
        .await;
    }
    replicates(&a, &b, "undisturbed").await;
    shut_down([b, a]).await;
}
