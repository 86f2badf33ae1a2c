//! Metrics of gRPC calls.

use crate::calls::{CODES, MethodCounts};
use crate::context::Context;
use quorate_metrics::{Page, Type};
use std::sync::atomic::{AtomicU64, Ordering};

/// Counters by method, with the names of grpc-go's middleware, and by client version.
pub(super) fn wire(page: &mut Page, context: &Context) {
    by_method(page, context);
    for (name, help, value) in [
        (
            "etcd_network_client_grpc_received_bytes_total",
            "Bytes received from clients over gRPC.",
            &context.call_metrics.received_bytes,
        ),
        (
            "etcd_network_client_grpc_sent_bytes_total",
            "Bytes sent to clients over gRPC.",
            &context.call_metrics.sent_bytes,
        ),
    ] {
        page.one(name, Type::Counter, help, value.load(Ordering::Relaxed));
    }
    let name = "etcd_server_client_requests_total";
    page.head(name, Type::Counter, "gRPC calls by type and client API version.");
    for ((streams, version), count) in context.call_metrics.clients() {
        let kind = if streams { "stream" } else { "unary" };
        page.value(name, &[("client_api_version", &version), ("type", kind)], count);
    }
    durations(page, context);
    if context.options.extensive_metrics {
        handling(page, context);
    }
}

fn handling(page: &mut Page, context: &Context) {
    let name = "grpc_server_handling_seconds";
    page.head(name, Type::Histogram, "Duration of gRPC calls.");
    for counts in context.call_metrics.methods() {
        if let Some(took) = &counts.took {
            page.buckets(name, &labels(counts), &took.read());
        }
    }
}

fn labels(counts: &MethodCounts) -> [(&'static str, &str); 3] {
    [
        ("grpc_method", &counts.method),
        ("grpc_service", &counts.service),
        ("grpc_type", counts.kind.name()),
    ]
}

fn by_method(page: &mut Page, context: &Context) {
    let name = "grpc_server_handled_total";
    page.head(name, Type::Counter, "gRPC calls completed, by status code.");
    for counts in context.call_metrics.methods() {
        for (code, ended) in CODES.iter().zip(&counts.handled) {
            let [method, service, kind] = labels(counts);
            let labels = [("grpc_code", *code), method, service, kind];
            page.value(name, &labels, ended.load(Ordering::Relaxed));
        }
    }
    type Count = fn(&MethodCounts) -> &AtomicU64;
    let all: [(&str, &str, Count); 3] = [
        ("grpc_server_started_total", "gRPC calls started.", |counts| &counts.started),
        ("grpc_server_msg_received_total", "gRPC messages received.", |counts| &counts.received),
        ("grpc_server_msg_sent_total", "gRPC messages sent.", |counts| &counts.sent),
    ];
    for (name, help, of) in all {
        page.head(name, Type::Counter, help);
        for counts in context.call_metrics.methods() {
            page.value(name, &labels(counts), of(counts).load(Ordering::Relaxed));
        }
    }
}

fn durations(page: &mut Page, context: &Context) {
    for (name, help, method) in [
        ("etcd_mvcc_hash_duration_seconds", "Duration of hash requests.", "Hash"),
        ("etcd_mvcc_hash_rev_duration_seconds", "Duration of hash requests.", "HashKV"),
        (
            "etcd_disk_backend_defrag_duration_seconds",
            "Duration of defragmentations.",
            "Defragment",
        ),
        ("etcd_disk_backend_snapshot_duration_seconds", "Duration of snapshots.", "Snapshot"),
        ("etcd_server_range_duration_seconds", "Duration of range requests.", "Range"),
    ] {
        let counts = context.call_metrics.named(method);
        if let Some(took) = counts.and_then(|counts| counts.took.as_ref()) {
            page.histogram(name, help, &took.read());
        }
    }
    let name = "etcd_disk_defrag_inflight";
    let inflight = context.call_metrics.named("Defragment");
    let inflight = inflight.map_or(0, MethodCounts::under_way);
    page.one(name, Type::Gauge, "Defragmentations in progress.", inflight);
}
