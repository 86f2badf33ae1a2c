//! Settings of the builder and their effects, without pods.

#[cfg(feature = "simulated")]
mod autoscaler;
#[cfg(all(feature = "server", feature = "simulated"))]
mod explain;
#[cfg(feature = "server")]
mod ingress;
#[cfg(all(feature = "process", feature = "raft", feature = "server"))]
mod nodes;
mod settings;
#[cfg(feature = "simulated")]
mod simulated;
mod start;

use crate::support::{LIMIT, refusal, says};
use quorate::kinds::{ConfigMap, Deployment, ReplicaSet};
use quorate::prelude::*;
use quorate::resources::Action;
use quorate::types::MemberId;
use quorate_test_support::fake_executor as fake;

const MAP: &str = "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: map}\n";

#[derive(Debug)]
struct Anywhere;

impl Plugin for Anywhere {
    type State = ();

    fn name(&self) -> &'static str {
        "Anywhere"
    }
}

#[tokio::test]
async fn invalid_settings_are_reported_before_anything_starts() {
    let dir = tempfile::tempdir().unwrap();
    let data = dir.path().join("data");
    let nodes = || Cluster::builder().data_dir(&data).agents(1);
    let here = std::env::current_dir().unwrap().join("no-such-folder");
    let here = here.to_str().unwrap();
    says(refusal(nodes().nodes(|nodes| nodes.shim("no-such-folder"))).await, here);
    let error = refusal(Cluster::builder().disable(quorate::Component::controller("jobs"))).await;
    assert!(error.contains("\"-jobs\"") && error.contains(" job,"), "{error}");
    let error = refusal(Cluster::builder().plugin(Anywhere).bare()).await;
    assert!(error.contains("plugin") && error.contains("scheduler"), "{error}");
    assert!(!data.exists());
}

#[tokio::test]
async fn a_cluster_is_ready_once_its_chosen_controllers_act() {
    let builder = Cluster::builder().disable(quorate::Component::Controllers);
    let cluster =
        builder.enable(quorate::Component::controller("deployment")).start().await.unwrap();
    cluster.ready(LIMIT).await.unwrap();
    let deployment = "{apiVersion: apps/v1, kind: Deployment, metadata: {name: web}, spec: {replicas: 1, \
                      selector: {matchLabels: {a: b}}, template: {metadata: {labels: {a: b}}, \
                      spec: {containers: [{name: web, image: web}]}}}}";
    cluster.load("web.yaml", deployment).await.unwrap();
    let found = cluster.until(LIMIT, |snapshot| snapshot.list::<ReplicaSet>().next());
    assert!(found.await.is_some());
    let observed = cluster.until(LIMIT, |snapshot| {
        let web = snapshot.get::<Deployment>(&ObjectKey::namespaced("default", "web"))?;
        web.status.as_ref()?.observed_generation
    });
    assert_eq!(observed.await, Some(1));
    cluster.shutdown().await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn without_a_majority_a_cluster_is_not_ready_and_says_why() {
    let dir = tempfile::tempdir().unwrap();
    let cluster = Cluster::builder().data_dir(dir.path()).members(3).start().await.unwrap();
    cluster.ready(LIMIT).await.unwrap();
    for member in [1, 2] {
        cluster.kill_member(MemberId(member)).await.unwrap();
    }
    let error = cluster.ready(Duration::from_millis(200)).await.unwrap_err().to_string();
    assert!(error.contains("a majority of the store's members"), "{error}");
}

#[tokio::test]
async fn manifests_of_any_editor_are_applied_and_go_into_the_default_namespace() {
    let dir = tempfile::tempdir().unwrap();
    let cluster = Cluster::builder().bare().start().await.unwrap();
    let text = format!(
        "---\n---\n{MAP}---\n# nothing\n---\napiVersion: v1\nkind: Namespace\nmetadata: {{name: own}}\n"
    );
    let windows = format!("\u{feff}{}", text.replace('\n', "\r\n"));
    let units = windows.encode_utf16().flat_map(u16::to_le_bytes).collect::<Vec<_>>();
    for (name, bytes, changed) in
        [("utf-16.yaml", units, true), ("utf-8.yaml", windows.into_bytes(), false)]
    {
        let file = dir.path().join(name);
        std::fs::write(&file, bytes).unwrap();
        let applied = cluster.load_file(&file).await.unwrap();
        let keys: Vec<_> = applied.iter().map(|one| one.object.key()).collect();
        assert_eq!(keys, [ObjectKey::namespaced("default", "map"), ObjectKey::cluster("own")]);
        assert!(applied.iter().all(|one| (one.action == Action::Created) == changed));
    }
    let missing = dir.path().join("missing.yaml");
    says(cluster.load_file(&missing).await.unwrap_err(), missing.to_str().unwrap());
    let key = ObjectKey::namespaced("default", "map");
    let map = cluster.until(LIMIT, |snapshot| snapshot.get::<ConfigMap>(&key));
    assert!(map.await.is_some());
}
