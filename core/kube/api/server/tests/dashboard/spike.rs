//! A growing number of requests, the autoscaler's reaction, and how the page shows both.

use crate::base::create;
use crate::chromium::Page;
use crate::cluster::Cluster;
use quorate_controllers::{Metrics, MetricsError};
use quorate_macros::async_impl;
use quorate_resources::ObjectKey;
use quorate_server::access::Access;
use quorate_types::Quantity;
use serde_json::json;
use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

const ADDRESS: &str = "127.1.128.7";

/// The load, as the number of pods that it needs, and the number of connections so far.
#[derive(Clone, Debug, Default)]
pub(crate) struct Demand {
    pods: Arc<AtomicU64>,
    connections: Arc<AtomicU64>,
}

#[async_impl]
impl Metrics for Demand {
    fn period(&self) -> Duration {
        Duration::from_secs(1)
    }

    /// The metric of the Service as a whole, so that it need not be divided among pods.
    async fn object(&self, _: &str, _: &ObjectKey, _: &str) -> Result<Quantity, MetricsError> {
        Ok(Quantity::from_milli(1000 * i128::from(self.pods.load(Ordering::Relaxed))))
    }
}

/// The metrics of a node's proxy about the Service, and of the store about its members.
impl fmt::Display for Demand {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let more = 100 * self.pods.load(Ordering::Relaxed);
        let all = self.connections.fetch_add(more, Ordering::Relaxed) + more;
        for member in 1..=3 {
            let of = format!("{{member=\"{member}\"}}");
            writeln!(
                f,
                "quorate_has_leader{of} 1\nquorate_is_leader{of} {}",
                u8::from(member == 2)
            )?;
            writeln!(f, "quorate_term{of} 12\nquorate_revision{of} 1234567")?;
        }
        writeln!(f, "quorate_service_connections_total{{address=\"{ADDRESS}:80\"}} {all}")
    }
}

/// The Service of a deployment, and an autoscaler.
async fn scale(cluster: &Cluster, name: &str) {
    let metadata = json!({ "name": name, "namespace": "default" });
    let service = json!({
        "apiVersion": "v1", "kind": "Service", "metadata": metadata,
        "spec": { "clusterIP": ADDRESS, "selector": { "app": name }, "ports": [{ "port": 80 }] },
    });
    let metric = json!({ "type": "Object", "object": {
        "describedObject": { "apiVersion": "v1", "kind": "Service", "name": name },
        "metric": { "name": "demand" },
        "target": { "type": "AverageValue", "averageValue": "1" },
    } });
    let scaler = json!({
        "apiVersion": "autoscaling/v2", "kind": "HorizontalPodAutoscaler", "metadata": metadata,
        "spec": {
            "scaleTargetRef": { "apiVersion": "apps/v1", "kind": "Deployment", "name": name },
            "minReplicas": 2, "maxReplicas": 6, "metrics": [metric],
            "behavior": { "scaleDown": { "stabilizationWindowSeconds": 0 } },
        },
    });
    for object in [service, scaler] {
        create(&cluster.objects, object).await;
    }
}

#[tokio::test]
async fn a_spike_can_be_followed_up_and_down() {
    let demand = Demand::default();
    let cluster = Cluster::under(|_| Access::open(), demand.clone()).await;
    cluster.deploy("web", "web:1", 2).await;
    scale(&cluster, "web").await;
    let place = "#services/deployments/default/web";
    let Some(mut page) = Page::open(&cluster.dashboard(place)).await else { return };
    page.shows("#details .chart", "Ready pods2").await;
    demand.pods.store(4, Ordering::Relaxed);
    page.shows("#details .chart", "Ready pods4").await;
    page.shows("#details h3", "4 pods").await;
    let rate = "document.querySelector('#details .chart b').textContent";
    page.until(&format!("Number({rate}) > 50")).await;
    page.picture("spike").await;
    demand.pods.store(0, Ordering::Relaxed);
    page.shows("#details .chart", "Ready pods2").await;
    page.until(&format!("Number({rate}) === 0")).await;
}
