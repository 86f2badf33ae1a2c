//! The handle, and mistakes in setting up reconcilers.

use quorate::kinds::ConfigMap;
use quorate::prelude::*;
use quorate::reconcile::Error;
use quorate::store::{RangeRequest, Txn};
use tokio::sync::mpsc;

/// Notes the name of each object of a kind in the store, through the handle.
struct Notes(GroupKind, mpsc::Sender<()>);

#[async_trait]
impl Reconciler for Notes {
    fn name(&self) -> &'static str {
        "notes"
    }

    fn watches(&self) -> Vec<Watch> {
        vec![Watch::own(self.0.clone())]
    }

    async fn reconcile(&self, cx: &Context, key: &ObjectKey) -> Result<Next, Error> {
        Handle::of(cx)?.store().txn(Txn::put("noted", key.name.clone())).await?;
        self.1.send(()).await.map_err(Error::failed)?;
        Ok(Next::Done)
    }
}

#[tokio::test]
async fn a_reconciler_has_the_handle() {
    let (sender, mut noted) = mpsc::channel(1);
    let cluster = Cluster::builder().bare().reconciler(Notes(ConfigMap::group_kind(), sender));
    let cluster = cluster.start().await.unwrap();
    cluster.apply("map", "{apiVersion: v1, kind: ConfigMap, metadata: {name: one}}").await.unwrap();
    noted.recv().await.unwrap();
    let found = cluster.handle().store().range(RangeRequest::key("noted")).await.unwrap();
    assert_eq!(found.kvs[0].value, "one");
    let ended = cluster.run_until(async { Err("the application has failed") }).await;
    assert_eq!(ended.unwrap_err().to_string(), "the application has failed");
}

#[tokio::test]
async fn a_reconciler_of_an_unregistered_kind_fails_the_start() {
    let kind = GroupKind::new("example.dev", "Build");
    let builder = || Cluster::builder().bare().reconciler(Notes(kind.clone(), mpsc::channel(1).0));
    let error = builder().start().await.unwrap_err().to_string();
    assert!(error.contains("\"notes\" watches Build") && error.contains("`register`"), "{error}");
    builder().expect_kind(kind.clone()).start().await.unwrap().shutdown().await.unwrap();
}

#[cfg(feature = "raft")]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn work_of_the_leader_ends_with_its_term() {
    let dir = tempfile::tempdir().unwrap();
    let cluster = Cluster::builder().data_dir(dir.path()).members(3).bare().start().await.unwrap();
    let (sender, mut begun) = mpsc::channel(8);
    let _task = cluster.handle().while_leading(move |term| {
        let sender = sender.clone();
        async move {
            let (_alive, dropped) = tokio::sync::oneshot::channel::<()>();
            sender.send((term, dropped)).await.unwrap();
            std::future::pending::<()>().await;
        }
    });
    let (first, dropped) = begun.recv().await.unwrap();
    cluster.kill_member(cluster.leader().unwrap()).await.unwrap();
    dropped.await.unwrap_err();
    while begun.recv().await.unwrap().0 == first {}
    assert!(cluster.handle().is_leader());
    cluster.shutdown().await.unwrap();
}
