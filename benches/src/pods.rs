//! From the creation of a pod until its status is Running: through the store, the scheduler, the
//! agent and the shim.

use crate::Outcome;
use crate::cluster::builder;
use crate::figure::{print, quantile};
use quorate::Cluster;
use quorate::kinds::Pod;
use quorate::resources::{DeleteOptions, Kind, Object};
use quorate::types::ObjectKey;
use std::time::{Duration, Instant};

const PODS: usize = 100;
const TIMEOUT: Duration = Duration::from_secs(30);

pub(crate) async fn create_to_running() -> Outcome<()> {
    let dir = tempfile::tempdir()?;
    let cluster = builder(&dir, 1, 1).start().await?;
    cluster.ready(TIMEOUT).await?;
    let mut values = Vec::new();
    for number in 0..PODS {
        values.push(one(&cluster, &format!("bench-{number}")).await?);
    }
    cluster.shutdown().await?;
    print("create to running, one process pod", "ms", &values);
    print("the same, p99", "ms", [quantile(&values, 0.99)]);
    Ok(())
}

/// Milliseconds for one pod, which is then deleted.
async fn one(cluster: &Cluster, name: &str) -> Outcome<f64> {
    let key = ObjectKey::namespaced("default", name);
    let start = Instant::now();
    cluster.objects().create(pod(name)?).await?;
    let running = cluster.until(TIMEOUT, |snapshot| {
        let pod = snapshot.get::<Pod>(&key)?;
        let phase = pod.status.as_ref()?.phase.clone()?;
        (phase == "Running").then_some(())
    });
    running.await.ok_or("the pod did not run")?;
    let took = start.elapsed().as_secs_f64() * 1000.0;
    let options = DeleteOptions { grace_seconds: Some(1), ..DeleteOptions::default() };
    let _ = cluster.objects().delete(&Pod::group_kind(), &key, options).await?;
    let gone = cluster.until(TIMEOUT, |snapshot| snapshot.get::<Pod>(&key).is_none().then_some(()));
    gone.await.ok_or("the pod did not go")?;
    Ok(took)
}

fn pod(name: &str) -> Outcome<Object> {
    let text = format!(
        r#"{{"apiVersion": "v1", "kind": "Pod",
            "metadata": {{"name": "{name}", "namespace": "default"}},
            "spec": {{"runtimeClassName": "process", "containers": [
                {{"name": "main", "image": "file:///bin/sleep", "args": ["3600"]}}]}}}}"#
    );
    let manifests = quorate::resources::manifest::parse("bench", &text);
    let document = manifests.into_iter().next().ok_or("no document")??;
    Ok(document.object)
}
