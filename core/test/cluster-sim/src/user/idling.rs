//! The user of the Deployment that is scaled to zero, its clients, and the metric of its autoscaler.

use super::{PAUSE, RETRY, User};
use crate::cluster::Cluster;
use crate::executor::SLOW_IMAGE;
use crate::history::number;
use crate::plan::{CHAOS, Choices};
use crate::workload::{Workload, object};
use quorate_controllers::{Metrics, MetricsError};
use quorate_kinds::LabelSelector;
use quorate_kinds::idling::{AFTER_SECONDS, need_pods};
use quorate_macros::async_impl;
use quorate_resources::Object;
use quorate_types::Quantity;
use serde_json::{Value, json};
use std::sync::Arc;
use std::time::Duration;

/// The external metric: the number of pods that the autoscaler should ask for.
#[derive(Debug)]
pub(crate) struct Load(pub(crate) Arc<Cluster>);

#[async_impl]
impl Metrics for Load {
    fn period(&self) -> Duration {
        Duration::from_secs(3)
    }

    async fn external(
        &self,
        _namespace: &str,
        _metric: &str,
        _selector: Option<&LabelSelector>,
    ) -> Result<Vec<Quantity>, MetricsError> {
        Ok(vec![Quantity::from_units(self.0.state().load)])
    }
}

impl User {
    /// Creates the Deployment, then wakes and changes it, mostly while its pods stop. It never scales it to zero.
    pub(crate) async fn operate_idling(&self) {
        let Cluster { clock, random, plan, .. } = &*self.cluster;
        let Some(workload) = plan.idling else { return };
        let (kind, key) = (workload.group_kind(), workload.key());
        let strategy = random.pick(&["Recreate", "RollingUpdate"]);
        let draw = || {
            let mut manifest = workload.manifest();
            manifest.metadata.annotations.insert(AFTER_SECONDS.to_owned(), "3".to_owned());
            let spec = &mut manifest.body["spec"];
            spec["strategy"] = json!({ "type": strategy });
            spec["revisionHistoryLimit"] = json!(random.below(2));
            spec["template"]["spec"]["containers"][0]["image"] =
                json!(random.pick(&["program:0", "program:1", SLOW_IMAGE]));
            manifest
        };
        self.create(draw()).await;
        self.create(service(workload)).await;
        if random.chance(50) {
            self.create(autoscaler(workload)).await;
        }
        let end = clock.now() + CHAOS * 2;
        while clock.now() < end {
            let latest = clock.now() + random.up_to(PAUSE);
            self.cluster.wait_for(|state| state.is_asleep() || clock.now() >= latest).await;
            clock.sleep(random.up_to(random.pick(&[RETRY, RETRY, RETRY * 10]))).await;
            let (action, manifest) = (random.below(6), draw());
            let replace = |old: &mut Object| {
                let replicas = number(old, "/spec/replicas");
                old.metadata.annotations.clone_from(&manifest.metadata.annotations);
                old.body["spec"] = manifest.body["spec"].clone();
                // As `kubectl rollout undo` does; otherwise as `kubectl replace`.
                if action == 0 {
                    old.body["spec"]["replicas"] = json!(replicas);
                    let cause = format!("{:?}", old.metadata.generation);
                    old.metadata.annotations.insert("kubernetes.io/change-cause".to_owned(), cause);
                }
            };
            match action {
                0 | 1 => self.edit(&kind, &key, replace).await,
                2 => self.set(workload, "/replicas", |_| json!(workload.replicas)).await,
                3 => self.cluster.state().load = random.pick(&[1, 2, 3]),
                _ => self.connect(workload).await,
            }
        }
    }

    /// Reports a connection, as a proxy does.
    pub(crate) async fn connect(&self, workload: Workload) {
        self.create(need_pods(&workload.key())).await;
    }
}

fn service(workload: Workload) -> Object {
    let spec = json!({ "selector": { "app": workload.name }, "ports": [{ "port": 80 }] });
    named_after(workload, "v1", "Service", &spec)
}

fn autoscaler(workload: Workload) -> Object {
    let target = json!({ "type": "AverageValue", "averageValue": "1" });
    let spec = json!({
        "scaleTargetRef": { "apiVersion": "apps/v1", "kind": "Deployment", "name": workload.name },
        "maxReplicas": 3,
        "metrics": [{ "type": "External", "external": { "metric": { "name": "load" }, "target": target } }],
        "behavior": { "scaleDown": { "stabilizationWindowSeconds": 0 } },
    });
    named_after(workload, "autoscaling/v2", "HorizontalPodAutoscaler", &spec)
}

fn named_after(workload: Workload, api_version: &str, kind: &str, spec: &Value) -> Object {
    let metadata = json!({ "name": workload.name, "namespace": "default" });
    object(json!({ "apiVersion": api_version, "kind": kind, "metadata": metadata, "spec": spec }))
}
