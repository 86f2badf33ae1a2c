//! Metrics with etcd's names and types, in the Prometheus text format.
//!
//! Invariants: a metric has the same meaning as in etcd, or is missing. Missing are those that
//! concern only etcd's own database, snapshots or proxies, and those that are not measured here.

mod server;
mod wire;

use crate::context::Context;
use axum::response::{IntoResponse, Response};
use quorate_metrics::{FORMAT, Page, Process, Type};
use tonic::codegen::http::header;

/// The response for `/metrics`.
pub(crate) async fn metrics(context: Context) -> Response {
    ([(header::CONTENT_TYPE, FORMAT)], page(&context).await).into_response()
}

async fn page(context: &Context) -> String {
    let mut page = Page::default();
    server::server(&mut page, context);
    server::checks(&mut page, context);
    server::storage(&mut page, context).await;
    context.member.write_etcd_metrics(&mut page);
    wire::wire(&mut page, context);
    process(&mut page);
    page.into_text()
}

/// Metrics from the operating system, with the common names and with etcd's own.
fn process(page: &mut Page) {
    let process = Process::read();
    process.write(page);
    for (name, help, value) in [
        ("os_fd_used", "File descriptors in use.", process.open_files),
        ("os_fd_limit", "File descriptors allowed.", process.max_files),
    ] {
        if let Some(value) = value {
            page.one(name, Type::Gauge, help, value);
        }
    }
}
