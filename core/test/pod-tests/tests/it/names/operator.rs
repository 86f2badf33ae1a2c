//! The operator of `examples/operator` is a plain kube-rs program that does not know Quorate. It runs as a pod and has
//! nothing but its service account.

use super::machine::{Machine, create};
use crate::{TIMEOUT, key};
use quorate::kinds::{ConfigMap, Pod};
use quorate_test_support::built;
use serde_json::json;

const MANIFEST: &str = include_str!("../../../../../../examples/operator/operator.yaml");

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_operator_runs_as_a_pod_with_its_mounted_token() {
    let Some(program) = built("operator") else { return };
    let Some(machine) = Machine::start().await else { return };
    let _api = machine.cluster.serve_pods().await.unwrap();
    let image = format!("image: file://{}", program.display());
    let manifest = MANIFEST.replace("image: operator", &image);
    machine.cluster.load("operator.yaml", &manifest).await.unwrap();
    let map =
        json!({"kind": "ConfigMap", "metadata": {"name": "guest", "labels": {"greet": "yes"}}});
    create(&machine.cluster, map).await;
    let greeted = machine.cluster.until(TIMEOUT, |snapshot| {
        let guest = snapshot.get::<ConfigMap>(&key("guest"))?;
        guest.data.as_ref()?.get("greeting").cloned()
    });
    let greeted = greeted.await;
    let pod = machine.cluster.snapshot().list::<Pod>().find_map(|pod| pod.metadata.name.clone());
    let log = machine.log(&pod.unwrap_or_default()).await;
    assert_eq!(greeted.as_deref(), Some("hello guest"), "{log}");
    machine.stop().await;
}
