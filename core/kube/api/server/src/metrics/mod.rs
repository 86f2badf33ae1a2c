//! Request metrics, with the names of the Kubernetes API server.
//!
//! Invariants: labels come from routes and never contain arbitrary text of clients; counting never blocks for
//! long; the series of a custom resource end with its definition.

mod page;
mod request;

pub(crate) use page::page;
pub(crate) use request::{Labels, labels};

use crate::protocol::response::Reply;
use crate::protocol::served_version;
use http_body_util::BodyExt;
use quorate_metrics::Histogram;
use quorate_resources::Registry;
use quorate_seams::sync::Mutex;
use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, AtomicUsize, Ordering};
use std::time::Duration;

/// Upper bounds of the histogram in microseconds, as in Kubernetes.
const BOUNDS_MICROS: [u64; 22] = [
    5_000, 25_000, 50_000, 100_000, 200_000, 400_000, 600_000, 800_000, 1_000_000, 1_250_000,
    1_500_000, 2_000_000, 3_000_000, 4_000_000, 5_000_000, 6_000_000, 8_000_000, 10_000_000,
    15_000_000, 20_000_000, 30_000_000, 60_000_000,
];

/// The metrics of one API.
#[derive(Debug, Default)]
pub(crate) struct Metrics {
    series: Mutex<BTreeMap<Labels<'static>, Arc<Series>>>,
    /// The number of series after the last pruning.
    pruned_to: AtomicUsize,
}

/// Metrics of other parts of the process, in Prometheus' format.
#[derive(Clone, Default)]
pub(crate) struct MoreMetrics(pub(crate) Option<Arc<dyn fmt::Display + Send + Sync>>);

impl fmt::Debug for MoreMetrics {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("MoreMetrics").field(&self.0.is_some()).finish()
    }
}

/// The metrics of all requests with the same labels.
#[derive(Debug)]
pub(crate) struct Series {
    pub(crate) labels: Labels<'static>,
    in_flight: AtomicI64,
    by_code: Mutex<BTreeMap<u16, u64>>,
    took: Histogram,
}

/// Counts a request as in progress until it is dropped.
#[derive(Debug)]
pub(crate) struct InFlight(pub(crate) Arc<Series>);

impl Drop for InFlight {
    fn drop(&mut self) {
        self.0.in_flight.fetch_sub(1, Ordering::Relaxed);
    }
}

impl Metrics {
    /// Only the first request with these labels allocates.
    pub(crate) fn begin<'a>(&self, labels: Labels<'a>) -> InFlight {
        let mut all = self.series.lock();
        let known: &BTreeMap<Labels<'a>, _> = &all;
        let series = known.get(&labels).cloned().unwrap_or_else(|| {
            let (labels, took) = (labels.into_owned(), Histogram::new(&BOUNDS_MICROS));
            let (in_flight, by_code) = Default::default();
            let series = Arc::new(Series { labels: labels.clone(), in_flight, by_code, took });
            all.insert(labels, Arc::clone(&series));
            series
        });
        series.in_flight.fetch_add(1, Ordering::Relaxed);
        InFlight(series)
    }

    /// Bounds the series on a server whose metrics nobody reads.
    pub(crate) fn prune_if_doubled(&self, registry: &Registry) {
        let count = self.series.lock().len();
        if count > 2 * self.pruned_to.load(Ordering::Relaxed) {
            self.prune(registry);
        }
    }

    /// Drops the series of custom resources that are no longer served.
    fn prune(&self, registry: &Registry) {
        let mut all = self.series.lock();
        all.retain(|Labels { group, version, resource, is_custom, .. }, _| {
            !is_custom
                || registry.by_plural(group, version, resource).is_some()
                || served_version::find(registry, group, version, resource).is_some()
        });
        self.pruned_to.store(all.len(), Ordering::Relaxed);
    }
}

impl Series {
    /// Counts a request as finished. Long-running requests count as finished when their response begins,
    /// because their duration depends on the client.
    pub(crate) fn end(&self, code: u16, took: Duration) {
        *self.by_code.lock().entry(code).or_default() += 1;
        self.took.observe(took);
    }
}

/// Marks responses that last until the client ends them.
#[derive(Clone, Copy, Debug)]
pub(crate) struct LongRunning;

/// Counts the response as in progress until its body is sent or dropped.
pub(crate) fn held(reply: Reply, in_flight: InFlight) -> Reply {
    let (mut head, body) = reply.into_parts();
    head.extensions.insert(LongRunning);
    let body = body.map_frame(move |frame| {
        let _held = &in_flight;
        frame
    });
    Reply::from_parts(head, body.boxed_unsync())
}
