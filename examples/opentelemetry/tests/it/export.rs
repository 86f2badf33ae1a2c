//! The program sends its spans to a collector.

use opentelemetry_proto::tonic::collector::trace::v1::trace_service_server::{
    TraceService, TraceServiceServer,
};
use opentelemetry_proto::tonic::collector::trace::v1::{
    ExportTraceServiceRequest, ExportTraceServiceResponse,
};
use opentelemetry_proto::tonic::common::v1::any_value::Value;
use opentelemetry_proto::tonic::trace::v1::Span;
use quorate::seams::spawn;
use quorate::seams::sync::Mutex;
use quorate_test_support::eventually;
use quorate_test_support::process::{Process, Signal};
use std::process::Command;
use std::sync::Arc;
use tonic::transport::Server;
use tonic::transport::server::TcpIncoming;
use tonic::{Request, Response, Status};

#[derive(Clone, Default)]
struct Collector(Arc<Mutex<Vec<Span>>>);

#[quorate::async_trait]
impl TraceService for Collector {
    async fn export(
        &self,
        request: Request<ExportTraceServiceRequest>,
    ) -> Result<Response<ExportTraceServiceResponse>, Status> {
        let scopes = request.into_inner().resource_spans.into_iter().flat_map(|it| it.scope_spans);
        self.0.lock().extend(scopes.flat_map(|scope| scope.spans));
        Ok(Response::new(ExportTraceServiceResponse::default()))
    }
}

impl Collector {
    async fn wait_for(&self, name: &str, is_it: impl Fn(&Span) -> bool) -> Span {
        eventually(name, async || {
            self.0.lock().iter().find(|it| it.name == name && is_it(it)).cloned()
        })
        .await
    }
}

fn attribute(span: &Span, key: &str) -> Option<Value> {
    span.attributes.iter().find(|it| it.key == key)?.value.clone()?.value
}

#[tokio::test(flavor = "multi_thread")]
async fn a_collector_receives_the_spans_with_their_parents_and_fields() {
    let (dir, collector) = (tempfile::tempdir().unwrap(), Collector::default());
    let incoming = TcpIncoming::bind(([127, 0, 0, 1], 0).into()).unwrap();
    let endpoint = format!("http://{}", incoming.local_addr().unwrap());
    let service = TraceServiceServer::new(collector.clone());
    let _server = spawn(Server::builder().add_service(service).serve_with_incoming(incoming));
    let mut command = Command::new(env!("CARGO_BIN_EXE_opentelemetry-example"));
    command.current_dir(dir.path()).env_clear().env("OTEL_EXPORTER_OTLP_ENDPOINT", endpoint);
    let mut program = Process::spawn(command.env("OTEL_BSP_SCHEDULE_DELAY", "50"));

    let text = |text: &str| Some(Value::StringValue(text.to_owned()));
    let start = collector.wait_for("container.start", |_| true).await;
    assert_eq!(attribute(&start, "k8s.container.name"), text("main"));
    assert_eq!(attribute(&start, "k8s.container.restart_count"), Some(Value::IntValue(0)));
    assert_eq!(attribute(&start, "outcome"), text("started"));

    let bind = collector.wait_for("bind", |_| true).await;
    let round = collector.wait_for("schedule", |it| it.span_id == bind.parent_span_id).await;
    let write = collector.wait_for("raft.propose", |it| it.parent_span_id == bind.span_id).await;
    assert!(round.parent_span_id.is_empty() && write.trace_id == round.trace_id);
    assert!(write.start_time_unix_nano < write.end_time_unix_nano);
    collector.wait_for("reconcile", |it| attribute(it, "key") == text("default/idle")).await;

    program.signal(Signal::INT);
    assert!(eventually("the program ends", async || program.status()).await.success());
}
