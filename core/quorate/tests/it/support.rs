//! Checks, waits and requests that several tests share.

use quorate::kinds::Pod;
use quorate::resources::Typed;
use quorate::types::{GroupKind, ObjectKey};
use quorate::{Cluster, ClusterBuilder};
use std::net::SocketAddr;
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::TcpStream;

pub(crate) const LIMIT: Duration = Duration::from_secs(60);

/// Checks that the message of an error, or another text, contains a part.
#[track_caller]
pub(crate) fn says(text: impl ToString, part: &str) {
    let text = text.to_string();
    assert!(text.contains(part), "{part:?} is not in: {text}");
}

/// The error with which a cluster does not start.
pub(crate) async fn refusal(builder: ClusterBuilder) -> String {
    builder.start().await.unwrap_err().to_string()
}

pub(crate) fn is_running(pod: &Typed<Pod>) -> bool {
    pod.status.as_ref().is_some_and(|status| status.phase.as_deref() == Some("Running"))
}

/// Waits until a pod runs.
pub(crate) async fn runs(cluster: &Cluster, pod: &str) -> Typed<Pod> {
    let key = ObjectKey::namespaced("default", pod);
    cluster.until(LIMIT, |all| all.get::<Pod>(&key).filter(is_running)).await.expect("the pod runs")
}

/// Waits, for an hour of the cluster's clock, until there are this many pods and all of them run.
pub(crate) async fn scales_to(cluster: &Cluster, wanted: usize) -> bool {
    let there = cluster.until(Duration::from_secs(3600), |snapshot| {
        let pods: Vec<_> = snapshot.list::<Pod>().collect();
        (pods.len() == wanted && pods.iter().all(is_running)).then_some(())
    });
    there.await.is_some()
}

pub(crate) async fn delete(cluster: &Cluster, pod: &str) {
    let (kind, key) = (GroupKind::new("", "Pod"), ObjectKey::namespaced("default", pod));
    cluster.objects().delete(&kind, &key, Default::default()).await.unwrap();
    let gone = cluster.until(LIMIT, |s| s.get::<Pod>(&key).is_none().then_some(()));
    gone.await.expect("the pod is gone");
}

/// Sends a request, and returns the raw response once the connection has ended.
pub(crate) async fn ask(io: impl AsyncRead + AsyncWrite, path: &str, more: &str) -> String {
    let mut io = std::pin::pin!(io);
    let request = format!("GET {path} HTTP/1.1\r\nhost: test\r\nconnection: close\r\n{more}\r\n");
    io.write_all(request.as_bytes()).await.unwrap();
    let mut answer = Vec::new();
    // Servers need not end the TLS session properly.
    let _ = io.read_to_end(&mut answer).await;
    String::from_utf8_lossy(&answer).into_owned()
}

pub(crate) async fn get(address: SocketAddr, path: &str) -> String {
    ask(TcpStream::connect(address).await.unwrap(), path, "").await
}
