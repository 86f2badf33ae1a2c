//! Reading why a pod is pending. `debugging-pods.md` links here.

use quorate::kinds::Pod;
use quorate::prelude::*;

/// Why the containers of a pod wait, or why no node takes it.
fn reasons(cluster: &Cluster, name: &str) -> Vec<String> {
    let Some(pod) = cluster.snapshot().get::<Pod>(&ObjectKey::namespaced("default", name)) else {
        return vec!["there is no such pod".to_owned()];
    };
    let status = pod.status.clone().unwrap_or_default();
    let conditions = status.conditions.into_iter().flatten();
    let conditions = conditions.filter(|condition| condition.status == "False");
    let waiting = status.container_statuses.into_iter().flatten();
    let waiting = waiting.filter_map(|container| container.state?.waiting);
    conditions
        .filter_map(|condition| condition.message)
        .chain(waiting.filter_map(|waiting| waiting.message.or(waiting.reason)))
        .collect()
}

#[tokio::test]
async fn a_pending_pod_reports_that_there_are_no_nodes() {
    let cluster = Cluster::builder().start().await.unwrap();
    assert_eq!(reasons(&cluster, "web"), ["there is no such pod"]);
    let manifest = "{apiVersion: v1, kind: Pod, metadata: {name: web}, \
                    spec: {containers: [{name: web, image: web}]}}";
    cluster.load("web.yaml", manifest).await.unwrap();
    let web = ObjectKey::namespaced("default", "web");
    let judged = cluster.until(super::LIMIT, |objects| {
        let conditions = objects.get::<Pod>(&web)?.status.as_ref()?.conditions.clone()?;
        conditions.iter().any(|condition| condition.type_ == "PodScheduled").then_some(())
    });
    judged.await.expect("the scheduler looks at it");
    let told = reasons(&cluster, "web");
    assert!(told[0].starts_with("0/0 nodes are available"), "{told:?}");
    cluster.shutdown().await.unwrap();
}
