//! Commands in pods and connections to them, through the client without a network.

use async_trait::async_trait;
use futures::channel::mpsc;
use futures::{SinkExt, StreamExt, stream};
use hyper::body::Bytes;
use k8s_openapi::api::core::v1::Pod;
use kube::api::{Api, AttachParams, PostParams};
use quorate_resources::ObjectKey;
use quorate_server::{
    PodCommand, PodConnection, PodOutput, PodSession, PodStreamError, PodStreams,
};
use quorate_testing::ControlPlane;
use serde_json::json;
use std::sync::Arc;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

/// Echoes the input of every command and every port; commands then exit with code 3.
#[derive(Debug)]
struct Echo;

#[async_trait]
impl PodStreams for Echo {
    async fn exec(
        &self,
        pod: &ObjectKey,
        _: &str,
        command: &PodCommand,
    ) -> Result<PodSession, PodStreamError> {
        let (input, heard) = mpsc::channel(1);
        let (resize, _) = mpsc::channel(1);
        let greeting = Bytes::from(format!("{} in {pod}: ", command.command.join(" ")));
        let output = stream::iter([greeting]).chain(heard).map(PodOutput::Stdout);
        Ok(PodSession {
            input: Box::pin(input.sink_map_err(PodStreamError::of)),
            resize: Box::pin(resize.sink_map_err(PodStreamError::of)),
            output: output.chain(stream::iter([PodOutput::Exited(3)])).map(Ok).boxed(),
        })
    }

    async fn attach(
        &self,
        pod: &ObjectKey,
        container: &str,
        _: bool,
    ) -> Result<PodSession, PodStreamError> {
        self.exec(pod, container, &PodCommand::default()).await
    }

    async fn connect(&self, _: &ObjectKey, _: u16) -> Result<PodConnection, PodStreamError> {
        let (near, far) = tokio::io::duplex(64);
        let (mut hears, mut says) = tokio::io::split(far);
        drop(quorate_seams::spawn_detached(
            async move { tokio::io::copy(&mut hears, &mut says).await },
        ));
        Ok(Box::new(near))
    }
}

#[tokio::test]
async fn exec_and_port_forward_work_without_a_network() {
    let plane = ControlPlane::start().await.unwrap();
    let client = plane.api().clone().with_streams(Arc::new(Echo)).client();
    let pods = Api::<Pod>::default_namespaced(client);
    let web = json!({
        "metadata": { "name": "web" }, "spec": { "containers": [{ "name": "web", "image": "web:1" }] },
    });
    pods.create(&PostParams::default(), &serde_json::from_value(web).unwrap()).await.unwrap();
    plane.settle().await.unwrap();

    let interactive = AttachParams::default().stdin(true).stderr(false);
    let mut process = pods.exec("web", ["cat", "-"], &interactive).await.unwrap();
    let mut input = process.stdin().unwrap();
    input.write_all(b"hello").await.unwrap();
    input.shutdown().await.unwrap();
    drop(input);
    let mut output = String::new();
    process.stdout().unwrap().read_to_string(&mut output).await.unwrap();
    assert_eq!(output, "cat - in default/web: hello");
    let status = process.take_status().unwrap().await.unwrap();
    assert_eq!(status.reason.as_deref(), Some("NonZeroExitCode"), "{status:?}");

    let mut forwarded = pods.portforward("web", &[80]).await.unwrap();
    let mut port = forwarded.take_stream(80).unwrap();
    port.write_all(b"ping").await.unwrap();
    let mut answer = [0; 4];
    port.read_exact(&mut answer).await.unwrap();
    assert_eq!(&answer, b"ping");
}
