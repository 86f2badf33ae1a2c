//! A cluster that exports its spans to an OpenTelemetry collector, until Ctrl-C.
//!
//! `OTEL_EXPORTER_OTLP_ENDPOINT` names the collector's gRPC port; the default is `http://localhost:4317`.
//! `docs/operations/tracing.md` lists the spans.

use opentelemetry::trace::TracerProvider;
use opentelemetry_otlp::SpanExporter;
use opentelemetry_sdk::Resource;
use opentelemetry_sdk::trace::SdkTracerProvider;
use quorate::{Cluster, ServeOptions};
use std::error::Error;
use tracing_subscriber::filter::{LevelFilter, Targets};
use tracing_subscriber::prelude::*;

const APP: &str = r#"
apiVersion: apps/v1
kind: Deployment
metadata: { name: idle }
spec:
  selector: { matchLabels: { app: idle } }
  template:
    metadata: { labels: { app: idle } }
    spec:
      containers: [{ name: main, image: "file:///bin/sleep", args: ["86400"] }]
"#;

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let provider = SdkTracerProvider::builder()
        .with_resource(Resource::builder().with_service_name("my-cluster").build())
        .with_batch_exporter(SpanExporter::builder().with_tonic().build()?)
        .build();
    // Each layer has its own filter: spans go to the collector, warnings to the terminal.
    let spans = Targets::new().with_target("quorate::span", LevelFilter::DEBUG);
    let export = tracing_opentelemetry::layer().with_tracer(provider.tracer("quorate"));
    let log = tracing_subscriber::fmt::layer().with_filter(LevelFilter::WARN);
    tracing_subscriber::registry().with(export.with_filter(spans)).with(log).init();

    let cluster = Cluster::builder()
        .data_dir("data")
        .agents(1)
        .stop_pods_on_shutdown(true)
        .serve(ServeOptions::new("127.0.0.1:0").tls()) // for kubectl, with data/kubeconfig
        .start()
        .await?;
    cluster.load("app.yaml", APP).await?;
    cluster.run_until_signal().await?;

    // Sends the last spans.
    Ok(provider.shutdown()?)
}
