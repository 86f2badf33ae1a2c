//! Provides the request rate of pods to the autoscaler. Other clusters use Prometheus and its adapter for that.
//!
//! It reads the metrics of all pods with the annotation `prometheus.io/scrape`, and computes
//! `http_requests_per_second`.

use crate::pods::is_ready;
use movie_recommender::web::HttpClient;
use quorate::async_trait;
use quorate::controllers::{Metrics, MetricsError, PodSample};
use quorate::kinds::Pod;
use quorate::reconcile::Cache;
use quorate::resources::{Metadata, Typed};
use quorate::types::{Quantity, Selector};
use quorate_seams::sync::Mutex;
use quorate_seams::{Monotonic, SystemClock, Task, spawn};
use std::collections::BTreeMap;
use std::sync::{Arc, MutexGuard};
use std::time::Duration;

const METRIC: &str = "http_requests_per_second";
const COUNTER: &str = "http_requests_total";
const PERIOD: Duration = Duration::from_millis(250);

/// The latest sample of each pod.
#[derive(Clone, Debug, Default)]
pub(crate) struct Rates(Arc<Mutex<Vec<(Metadata, PodSample)>>>);

impl Rates {
    /// Reads the metrics periodically until the task is dropped.
    pub(crate) fn follow(&self, cache: Arc<Cache>) -> Task<()> {
        let rates = self.clone();
        spawn(async move {
            let (clock, caller) = (SystemClock::shared(), HttpClient::default());
            let mut before = BTreeMap::new();
            loop {
                let mut counts = BTreeMap::new();
                let mut samples = Vec::new();
                let pods: Vec<_> = cache.snapshot().list::<Pod>().filter(is_scraped).collect();
                for pod in pods {
                    let Some(count) = metric(&caller, &pod, COUNTER).await else { continue };
                    let (now, name) = (clock.now(), pod.metadata().name.clone());
                    if let Some((then, earlier)) = before.get(&name) {
                        let value = per_second(count.saturating_sub(*earlier), now, *then);
                        let sample = PodSample { value, time: clock.wall().as_secs(), window: 1 };
                        samples.push((pod.metadata().clone(), sample));
                    }
                    counts.insert(name, (now, count));
                }
                before = counts;
                *rates.lock() = samples;
                clock.sleep(PERIOD).await;
            }
        })
    }

    fn lock(&self) -> MutexGuard<'_, Vec<(Metadata, PodSample)>> {
        self.0.lock()
    }
}

fn per_second(count: u64, now: Monotonic, then: Monotonic) -> Quantity {
    let millis = i128::try_from((now - then).as_millis()).unwrap_or(i128::MAX).max(1);
    Quantity::from_milli(i128::from(count) * 1_000_000 / millis)
}

fn is_scraped(pod: &Typed<Pod>) -> bool {
    let wanted = pod.metadata().annotations.get("prometheus.io/scrape");
    wanted.is_some_and(|text| text == "true") && is_ready(pod)
}

/// The value of a metric without labels, if the pod responds.
pub(crate) async fn metric(caller: &HttpClient, pod: &Typed<Pod>, name: &str) -> Option<u64> {
    let ip = pod.status.as_ref()?.pod_ip.as_ref()?;
    let port = pod.metadata().annotations.get("prometheus.io/port")?;
    let page = caller.get(&format!("http://{ip}:{port}/metrics")).await.ok()?;
    let text = String::from_utf8_lossy(&page.body).into_owned();
    let line = text.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(' '));
    line?.parse().ok()
}

#[async_trait]
impl Metrics for Rates {
    fn period(&self) -> Duration {
        PERIOD
    }

    async fn pods(
        &self,
        namespace: &str,
        selector: &Selector,
        metric: &str,
    ) -> Result<BTreeMap<String, PodSample>, MetricsError> {
        if metric != METRIC {
            return Err(MetricsError::Unsupported(metric.to_owned()));
        }
        let rates = self.lock();
        let selected = rates.iter().filter(|(pod, _)| {
            pod.namespace.as_deref() == Some(namespace) && selector.matches_map(&pod.labels)
        });
        Ok(selected.map(|(pod, sample)| (pod.name.clone(), *sample)).collect())
    }
}
