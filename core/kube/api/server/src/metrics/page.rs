//! The response to `/metrics`.

use super::{Labels, Metrics, MoreMetrics, Series};
use crate::protocol::flow_control::{CpuPool, FlowControl, LARGE_BYTES};
use crate::protocol::response::{Failure, Reply, reply};
use crate::served::Served;
use quorate_metrics::{FORMAT, Page, Process, Type};
use quorate_resources::Error;
use quorate_store::RangeRequest;
use std::sync::Arc;
use std::sync::atomic::Ordering;

/// The metrics of requests, of stored objects, of the process, and of its other parts.
pub(crate) async fn page(
    metrics: &Arc<Metrics>,
    more: &MoreMetrics,
    flow_control: &FlowControl,
    served: &Served,
    cpu_pool: &CpuPool,
) -> Result<Reply, Failure> {
    metrics.prune(served.registry());
    let (metrics, more, flow_control) = (Arc::clone(metrics), more.clone(), flow_control.clone());
    // Writing the text takes milliseconds, so it counts as large.
    let page = cpu_pool.process(LARGE_BYTES, move || {
        let mut page = Page::default();
        // A copy: requests would wait for the lock.
        let all: Vec<_> = metrics.series.lock().values().cloned().collect();
        requests(&mut page, &all);
        in_flight(&mut page, &all);
        flow_control.write_metrics(&mut page);
        Ok(page)
    });
    let mut page = page.await?;
    objects(&mut page, served).await?;
    let text = cpu_pool.process(LARGE_BYTES, move || {
        Process::read().write(&mut page);
        let more = more.0.as_ref().map(ToString::to_string).unwrap_or_default();
        Ok(page.into_text() + &more)
    });
    Ok(reply::bytes(FORMAT, text.await?.into()))
}

fn read(series: &Arc<Series>) -> i64 {
    series.in_flight.load(Ordering::Relaxed)
}

/// The labels that all request metrics have.
fn common<'a>(labels: &'a Labels<'_>) -> [(&'static str, &'a str); 7] {
    [
        ("component", "apiserver"),
        ("group", &labels.group),
        ("resource", &labels.resource),
        ("scope", labels.scope),
        ("subresource", &labels.subresource),
        ("verb", labels.verb),
        ("version", &labels.version),
    ]
}

fn requests(page: &mut Page, all: &[Arc<Series>]) {
    let dry_run = |labels: &Labels<'_>| ("dry_run", if labels.dry_run { "All" } else { "" });
    let name = "apiserver_request_total";
    page.head(name, Type::Counter, "Number of requests by verb, resource and status code.");
    for Series { labels, by_code, .. } in all.iter().map(Arc::as_ref) {
        let by_code = by_code.lock().clone();
        for (code, count) in &by_code {
            let code = code.to_string();
            let own = [("code", code.as_str()), dry_run(labels)];
            page.value(name, &[&own[..], &common(labels)].concat(), count);
        }
    }
    let name = "apiserver_request_duration_seconds";
    page.head(name, Type::Histogram, "Response latency in seconds by verb and resource.");
    for Series { labels, took, .. } in
        all.iter().map(Arc::as_ref).filter(|it| !it.labels.is_long_running())
    {
        let all = [&[dry_run(labels)][..], &common(labels)].concat();
        page.buckets(name, &all, &took.read());
    }
}

fn in_flight(page: &mut Page, all: &[Arc<Series>]) {
    let name = "apiserver_current_inflight_requests";
    page.head(name, Type::Gauge, "Number of requests in flight, without long-running ones.");
    for (kind, is_reading) in [("mutating", false), ("readOnly", true)] {
        let own = all
            .iter()
            .filter(|it| !it.labels.is_long_running() && it.labels.is_reading() == is_reading);
        page.value(name, &[("request_kind", kind)], own.map(read).sum::<i64>());
    }
    let name = "apiserver_longrunning_requests";
    page.head(
        name,
        Type::Gauge,
        "Number of active long-running requests: watches, followed logs and connections to pods.",
    );
    for series in all.iter().filter(|it| it.labels.is_long_running()) {
        page.value(name, &common(&series.labels), read(series));
    }
}

/// The number of objects of each kind, as this member knows it.
async fn objects(page: &mut Page, served: &Served) -> Result<(), Failure> {
    let name = "apiserver_storage_objects";
    page.head(name, Type::Gauge, "Number of stored objects by resource.");
    let objects = served.objects(false);
    for info in served.registry().kinds() {
        let range = objects.key_range(&info.group_kind(), None)?;
        let counted = objects.store().range(RangeRequest::new(range).count_only().serializable());
        let count = counted.await.map_err(Error::Store)?.count;
        page.value(name, &[("resource", &info.qualified_plural())], count);
    }
    Ok(())
}
