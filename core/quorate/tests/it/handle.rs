//! The handle, and the reconcilers of an application.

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
    cluster.load("map", "{apiVersion: v1, kind: ConfigMap, metadata: {name: one}}").await.unwrap();
    noted.recv().await.unwrap();
    let found = cluster.handle().store().range(RangeRequest::key("noted")).await.unwrap();
    assert_eq!(found.kvs[0].value, "one");
    let ended = cluster.run_until(async { Err("the application has failed") }).await;
    assert_eq!(ended.unwrap_err().to_string(), "the application has failed");
}

/// Reports the name of each ConfigMap. At those named `stuck-…`, it then blocks until the gate's sender is dropped.
struct Blocks(mpsc::UnboundedSender<String>, tokio::sync::watch::Receiver<()>);

#[async_trait]
impl Reconciler for Blocks {
    fn name(&self) -> &'static str {
        "blocks"
    }

    fn watches(&self) -> Vec<Watch> {
        vec![Watch::own(ConfigMap::group_kind())]
    }

    async fn reconcile(&self, _: &Context, key: &ObjectKey) -> Result<Next, Error> {
        self.0.send(key.name.clone()).map_err(Error::failed)?;
        while key.name.starts_with("stuck-") && self.1.has_changed().is_ok() {
            quorate_seams::park_for(Duration::from_millis(10));
        }
        Ok(Next::Done)
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn calls_that_block_more_threads_than_the_runtime_has_hold_up_no_other_key() {
    let ((sender, mut seen), (gate, closed)) =
        (mpsc::unbounded_channel(), tokio::sync::watch::channel(()));
    let cluster = Cluster::builder().bare().reconciler(Blocks(sender, closed));
    let cluster = cluster.start().await.unwrap();
    for name in ["stuck-1", "stuck-2", "stuck-3", "free"] {
        let manifest = format!("{{apiVersion: v1, kind: ConfigMap, metadata: {{name: {name}}}}}");
        cluster.load(name, &manifest).await.unwrap();
        while seen.recv().await.unwrap() != name {}
    }
    drop(gate);
    cluster.shutdown().await.unwrap();
}

#[tokio::test]
async fn a_reconciler_may_watch_a_kind_that_is_defined_later() {
    let (sender, mut noted) = mpsc::channel(1);
    let notes = Notes(GroupKind::new("example.dev", "Build"), sender);
    let cluster = Cluster::builder().reconciler(notes).start().await.unwrap();
    let manifest = "
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: { name: builds.example.dev }
spec:
  group: example.dev
  scope: Cluster
  names: { plural: builds, kind: Build }
  versions: [{ name: v1, served: true, storage: true, schema: { openAPIV3Schema: { type: object } } }]
---
{ apiVersion: example.dev/v1, kind: Build, metadata: { name: one } }";
    cluster.load("builds", manifest).await.unwrap();
    noted.recv().await.unwrap();
    cluster.shutdown().await.unwrap();
}

#[cfg(feature = "raft")]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_handle_follows_leaders_and_fails_for_good_with_its_cluster() {
    use futures::StreamExt;
    let dir = tempfile::tempdir().unwrap();
    let cluster = Cluster::builder().data_dir(dir.path()).members(3).bare().start().await.unwrap();
    let handle = cluster.handle();
    let mut leaders = handle.leader_changes().filter(|it| std::future::ready(it.is_local));
    let first = leaders.next().await.unwrap();
    cluster.kill_member(first.leader.unwrap()).await.unwrap();
    let second = leaders.next().await.unwrap();
    assert!(second.term > first.term && second.leader != first.leader, "{first:?} {second:?}");
    let (stopped, _) = tokio::join!(cluster.shutdown(), leaders.count());
    stopped.unwrap();
    let map = quorate::coordination::Map::<u8>::new(handle.store(), "/m/");
    for error in [map.get("a").await.unwrap_err(), map.insert("a", &1).await.unwrap_err()] {
        assert!(!error.is_transient() && error.to_string().contains("shut down"), "{error}");
    }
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
