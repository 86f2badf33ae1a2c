//! The response to `/metrics`.

use super::{Counts, Labels, Metrics, MoreMetrics};
use crate::flow_control::backlog::Backlog;
use crate::flow_control::cpu_pool::CpuPool;
use crate::flow_control::fair_semaphore::FairSemaphore;
use crate::flow_control::large_body::LARGE_BYTES;
use crate::response::failure::Failure;
use crate::response::reply::{self, Reply};
use crate::served::Served;
use quorate_metrics::{FORMAT, Page, Process, Type};
use quorate_resources::Error;
use quorate_store::RangeRequest;
use std::sync::atomic::{AtomicI64, Ordering};

/// The metrics of requests, of stored objects, of the process, and of its other parts.
pub(crate) async fn page(
    metrics: &Metrics,
    more: &MoreMetrics,
    backlog: &Backlog,
    levels: [(&str, &FairSemaphore); 3],
    served: &Served,
    cpu_pool: &CpuPool,
) -> Result<Reply, Failure> {
    // Writing the text takes milliseconds, so it counts as large.
    let mut page = cpu_pool.run_in_place(LARGE_BYTES, || {
        let mut page = Page::default();
        requests(&mut page, metrics);
        in_flight(&mut page, metrics);
        held(&mut page, backlog);
        queued(&mut page, levels);
        page
    });
    objects(&mut page, served).await?;
    let text = cpu_pool.run_in_place(LARGE_BYTES, || {
        Process::read().write(&mut page);
        let more = more.0.as_ref().map(ToString::to_string).unwrap_or_default();
        page.into_text() + &more
    });
    Ok(reply::bytes(FORMAT, text.into()))
}

fn read(gauge: &AtomicI64) -> i64 {
    gauge.load(Ordering::Relaxed).max(0)
}

/// The labels that all request metrics have.
fn common(labels: &Labels) -> [(&'static str, &str); 7] {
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

fn requests(page: &mut Page, metrics: &Metrics) {
    // A copy: requests that end meanwhile would wait for the lock.
    let requests = metrics.requests.lock().clone();
    let dry_run = |labels: &Labels| ("dry_run", if labels.dry_run { "All" } else { "" });
    let name = "apiserver_request_total";
    page.head(name, Type::Counter, "Number of requests by verb, resource and status code.");
    for (labels, Counts { by_code, .. }) in &requests {
        for (code, count) in by_code {
            let code = code.to_string();
            let own = [("code", code.as_str()), dry_run(labels)];
            page.value(name, &[&own[..], &common(labels)].concat(), count);
        }
    }
    let name = "apiserver_request_duration_seconds";
    page.head(name, Type::Histogram, "Response latency in seconds by verb and resource.");
    for (labels, counts) in requests.iter().filter(|(labels, _)| !labels.is_long_running()) {
        let all = [&[dry_run(labels)][..], &common(labels)].concat();
        page.buckets(name, &all, &counts.took.read());
    }
}

fn in_flight(page: &mut Page, metrics: &Metrics) {
    let name = "apiserver_current_inflight_requests";
    page.head(name, Type::Gauge, "Number of requests in flight, without long-running ones.");
    page.value(name, &[("request_kind", "mutating")], read(&metrics.writing));
    page.value(name, &[("request_kind", "readOnly")], read(&metrics.reading));
    let name = "apiserver_longrunning_requests";
    page.head(
        name,
        Type::Gauge,
        "Number of active long-running requests: watches, followed logs and connections to pods.",
    );
    let long = metrics.long.lock().clone();
    for (labels, gauge) in &long {
        page.value(name, &common(labels), read(gauge));
    }
}

fn held(page: &mut Page, backlog: &Backlog) {
    let (bytes, disconnects) = backlog.figures();
    let help = "Memory held for clients: responses not read yet, and request bodies.";
    page.one("apiserver_client_backlog_bytes", Type::Gauge, help, bytes);
    let help = "Number of connections closed to stay within the connection and memory limits.";
    page.one("apiserver_clients_cut_off_total", Type::Counter, help, disconnects);
    let help = "Time that lists and large bodies have waited for the rate limits of their users.";
    let throttled = backlog.rate_limit().throttled().as_secs_f64();
    page.one("apiserver_client_throttled_seconds_total", Type::Counter, help, throttled);
}

/// The fair limits of concurrent requests, with the metric names of Kubernetes' API Priority and
/// Fairness.
fn queued(page: &mut Page, levels: [(&str, &FairSemaphore); 3]) {
    let counts = levels.map(|(level, semaphore)| (level, semaphore.count()));
    let of = |level| [("flow_schema", "users"), ("priority_level", level)];
    let name = "apiserver_flowcontrol_current_executing_requests";
    page.head(name, Type::Gauge, "Number of requests executing, by priority level.");
    for (level, count) in &counts {
        page.value(name, &of(*level), count.handled);
    }
    let name = "apiserver_flowcontrol_current_inqueue_requests";
    page.head(name, Type::Gauge, "Number of requests waiting in queues, by priority level.");
    for (level, count) in &counts {
        page.value(name, &of(*level), count.waiting);
    }
    let name = "apiserver_flowcontrol_rejected_requests_total";
    page.head(
        name,
        Type::Counter,
        "Number of requests rejected with status 429, by priority level and reason.",
    );
    for (level, count) in &counts {
        for (reason, refused) in ["queue-full", "time-out"].iter().zip(count.refused) {
            let labels = [&of(*level)[..], &[("reason", *reason)]].concat();
            page.value(name, &labels, refused);
        }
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
