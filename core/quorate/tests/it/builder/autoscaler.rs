//! Scaling from and to zero by a metric of the application.

use crate::support::scales_to;
use async_trait::async_trait;
use quorate::Cluster;
use quorate::controllers::{Metrics, MetricsError};
use quorate::kinds::LabelSelector;
use quorate::seams::{RuntimeClock, Seams};
use quorate::types::Quantity;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};

const MANIFEST: &str = "
apiVersion: apps/v1
kind: Deployment
metadata: {name: worker}
spec:
  replicas: 2
  selector: {matchLabels: {app: worker}}
  template:
    metadata: {labels: {app: worker}}
    spec: {containers: [{name: worker, image: worker}]}
---
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata: {name: worker}
spec:
  minReplicas: 0
  maxReplicas: 5
  scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: worker}
  metrics:
    - type: External
      external: {metric: {name: jobs}, target: {type: AverageValue, averageValue: '10'}}
  behavior: {scaleDown: {stabilizationWindowSeconds: 0}}
";

/// The jobs that wait in the application.
#[derive(Debug)]
struct Queue(Arc<AtomicI64>);

#[async_trait]
impl Metrics for Queue {
    async fn external(
        &self,
        _: &str,
        metric: &str,
        _: Option<&LabelSelector>,
    ) -> Result<Vec<Quantity>, MetricsError> {
        assert_eq!(metric, "jobs");
        Ok(vec![Quantity::from_units(self.0.load(Ordering::Relaxed))])
    }
}

#[tokio::test(start_paused = true)]
async fn an_external_metric_scales_to_zero_and_back() {
    let jobs = Arc::new(AtomicI64::new(0));
    let seams = Seams { clock: RuntimeClock::shared(), ..Seams::system() };
    let builder = Cluster::builder().seams(seams).simulated_nodes(2).metrics(Queue(jobs.clone()));
    let cluster = builder.start().await.unwrap();
    cluster.load("worker.yaml", MANIFEST).await.unwrap();
    for (waiting, wanted) in [(20, 2), (0, 0), (10, 1), (35, 4), (0, 0)] {
        jobs.store(waiting, Ordering::Relaxed);
        assert!(scales_to(&cluster, wanted).await, "{wanted} pods for {waiting} jobs");
    }
    cluster.shutdown().await.unwrap();
}
