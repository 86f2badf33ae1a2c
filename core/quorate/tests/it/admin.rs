//! Administering a cluster with nothing but its kubeconfig.

use crate::support::says;
use quorate::client::JoinToken;
use quorate::server::access::NewJoinToken;
use quorate::{AdminClient, Cluster, ClusterBuilder, ServeOptions};
use std::path::Path;
use std::time::Duration;

fn cluster(dir: &Path) -> ClusterBuilder {
    Cluster::builder().data_dir(dir).bare()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_administrator_sees_the_store_and_takes_a_backup() {
    let dir = tempfile::tempdir().unwrap();
    let served = cluster(&dir.path().join("data")).serve(ServeOptions::new("127.0.0.1:0").tls());
    let served = served.start().await.unwrap();
    let admin = AdminClient::open(served.kubeconfig().unwrap()).unwrap();

    let members = admin.members().await.unwrap();
    let sizes = admin.sizes().await.unwrap();
    assert_eq!((members.len(), sizes.len()), (1, 1));
    assert!(members[0].leads && members[0].votes, "{members:?}");
    assert_eq!(members[0].id, sizes[0].member);
    assert!(!sizes[0].full && admin.alarms().await.unwrap().is_empty());
    assert!(admin.compact().await.unwrap().0 > 1, "a new cluster has a history");
    admin.defragment().await.unwrap();
    let report = admin.verify().await.unwrap();
    assert!(report.same && report.members[0].hash.is_some(), "{report:?}");
    says(admin.remove_member("a").await.unwrap_err(), "share one process");

    let file = dir.path().join("backup");
    let bytes = admin.backup(&file).await.unwrap();
    assert_eq!(bytes, std::fs::metadata(&file).unwrap().len());
    says(admin.backup(&file).await.unwrap_err(), "exists");
    // This fails if the backup is damaged or incomplete.
    drop(cluster(&dir.path().join("restored")).offline().restore(&file).await.unwrap());
    served.shutdown().await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn join_tokens_are_created_listed_and_revoked() {
    let dir = tempfile::tempdir().unwrap();
    let start =
        |name: &str, options: ServeOptions| cluster(&dir.path().join(name)).serve(options).start();
    let served = start("data", ServeOptions::new("127.0.0.1:0").tls()).await.unwrap();
    let admin = AdminClient::open(served.kubeconfig().unwrap()).unwrap();
    let expired = NewJoinToken::new().description("expired").life(Duration::ZERO);
    admin.create_join_token(expired).await.unwrap();
    let made = admin.create_join_token(NewJoinToken::new().node("edge")).await.unwrap();
    let authority = |token: &JoinToken| token.to_string().split_once('.').unwrap().1.to_owned();
    assert_eq!(authority(&made), authority(served.join_token().unwrap()));

    let all = admin.join_tokens().await.unwrap();
    assert!(all.iter().all(|token| token.description != "expired"), "{all:?}");
    let edge = all.iter().find(|token| token.node.as_deref() == Some("edge")).unwrap();
    assert!(admin.delete_join_token(&edge.id).await.unwrap());
    assert!(!admin.delete_join_token(&edge.id).await.unwrap(), "it has ended");
    served.shutdown().await.unwrap();

    let open = start("open", ServeOptions::new("127.0.0.1:0")).await.unwrap();
    let admin = AdminClient::open(open.kubeconfig().unwrap()).unwrap();
    says(admin.create_join_token(NewJoinToken::new()).await.unwrap_err(), "only join with TLS");
    assert!(admin.join_tokens().await.unwrap().is_empty());
    open.shutdown().await.unwrap();
}
