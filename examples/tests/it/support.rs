//! Clusters in this process and in the program `host`, and their pods.

use quorate::kinds::{ContainerStatus, Pod};
use quorate::reconcile::Snapshot;
use quorate::types::{GroupKind, ObjectKey};
use quorate::{Cluster, ClusterBuilder};
use quorate_test_support::process::Process;
use std::io::Write;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;

pub(crate) const TIMEOUT: Duration = Duration::from_secs(60);

/// A cluster with one member and one node. Its pods use the program `host` as their shim, which its `main` supports.
pub(crate) fn builder(data: &Path) -> ClusterBuilder {
    Cluster::builder()
        .data_dir(data)
        .agents(1)
        .nodes(|nodes| nodes.shim(env!("CARGO_BIN_EXE_host")))
}

/// Starts a cluster, and waits until it is ready.
pub(crate) async fn start(builder: ClusterBuilder) -> Cluster {
    let cluster = builder.start().await.unwrap();
    cluster.ready(TIMEOUT).await.unwrap();
    cluster
}

/// The status of a pod's first container.
pub(crate) fn container(snapshot: &Snapshot, pod: &str) -> Option<ContainerStatus> {
    let pod = snapshot.get::<Pod>(&ObjectKey::namespaced("default", pod))?;
    pod.status.as_ref()?.container_statuses.as_ref()?.first().cloned()
}

/// Deletes a pod and waits until it is gone.
pub(crate) async fn remove(cluster: &Cluster, name: &str) {
    let (kind, key) = (GroupKind::new("", "Pod"), ObjectKey::namespaced("default", name));
    let _ = cluster.objects().delete(&kind, &key, Default::default()).await.unwrap();
    let gone =
        cluster.until(TIMEOUT, |snapshot| snapshot.object(&kind, &key).is_none().then_some(()));
    gone.await.unwrap_or_else(|| panic!("pod {name} does not go"));
}

/// The program `host`, which reads commands and answers in lines.
pub(crate) struct Host {
    pub(crate) process: Process,
    output: Box<dyn Iterator<Item = String>>,
}

impl Host {
    pub(crate) fn start(data: &Path) -> Self {
        let mut command = Command::new(env!("CARGO_BIN_EXE_host"));
        command.arg(data).stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut process = Process::spawn(&mut command);
        let mut host = Self { output: Box::new(process.lines()), process };
        assert_eq!(host.line(), "ready");
        host
    }

    pub(crate) fn send(&self, command: &str) {
        writeln!(self.process.0.stdin.as_ref().unwrap(), "{command}").expect("host listens");
    }

    pub(crate) fn line(&mut self) -> String {
        self.output.next().expect("host answers").trim_end().to_owned()
    }
}
