//! The metrics of flow control.

use super::{Backlog, FairSemaphore, FlowControl};
use quorate_metrics::{Page, Type};

impl FlowControl {
    pub(crate) fn write_metrics(&self, page: &mut Page) {
        held(page, &self.backlog);
        queued(
            page,
            [("reads", &self.reads), ("writes", &self.writes), ("long-writes", &self.large_bodies)],
        );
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
