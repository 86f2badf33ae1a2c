//! `exec`, `attach` and `port-forward` for the pods of this node.

mod listener;

use crate::Error;
use crate::base::gate::Gate;
use crate::base::pod_spec::on_host_network;
use crate::context::NodeContext;
use crate::context::pod_manager::{PodManager, Runs};
use crate::network::NetworkManager;
use crate::pod::Managers;
use quorate_executor::{Observed, SharedExecutor, TaskId};
use quorate_kinds::Pod;
use quorate_network::is_local;
use quorate_seams::{spawn_blocking, timeout};
use quorate_types::{ObjectKey, Uid};
use std::io;
use std::net::{IpAddr, Ipv4Addr};
use std::time::Duration;
use tokio::net::TcpStream;

/// How long to wait for a port to accept a connection.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
/// The executor whose tasks listen only at the address of their pod.
const WASM: &str = "wasm";

/// Connects to a port at the pod's address, which its probes use as well. As in Kubernetes, this
/// also reaches a program that only listens at `127.0.0.1`, provided that the pod has its own
/// network. It reaches neither the next owner of the address nor, as far as that can be told, a
/// program of the machine.
pub(crate) async fn connect(
    node: &NodeContext,
    managers: &Managers,
    pod: &ObjectKey,
    port: u16,
) -> Result<TcpStream, Error> {
    let Managers { pods, network, gates, .. } = managers;
    let (uid, runs) = pods.runs(pod).ok_or_else(|| Error::NoPod(pod.clone()))?;
    let connecting = async {
        let refusal = |reason| io::Error::new(io::ErrorKind::ConnectionRefused, reason);
        let address = address_of(node, network, &uid, &runs);
        let address = address.ok_or_else(|| refusal("the pod does not run"))?;
        if is_port_of_another(node, &uid, &runs, port).await {
            return Err(refusal("the program that listens there is not one of the pod"));
        }
        let namespace = pod.namespace.as_deref().unwrap_or_default();
        let gate = match runs.address {
            Some(_) => gates.of(namespace, node.executor(&runs.executor)),
            // It is on the host's network.
            None => Gate::ENTITLED,
        };
        let refused = match gate.connect(address, None, port).await {
            Err(error) if error.kind() == io::ErrorKind::ConnectionRefused => error,
            connected => return connected,
        };
        match network.socket_in(&uid, &runs).await {
            Some(socket) => socket.connect((Ipv4Addr::LOCALHOST, port).into()).await,
            None => Err(refused),
        }
    };
    let connected = timeout(&*node.seams.clock, CONNECT_TIMEOUT, connecting).await;
    let connected = connected.unwrap_or_else(|| Err(io::ErrorKind::TimedOut.into()));
    connected.map_err(|source| Error::Port { pod: pod.clone(), port, source })
}

/// The address of a pod, from the start of its first container until its end.
fn address_of(
    node: &NodeContext,
    network: &NetworkManager,
    pod: &Uid,
    runs: &Runs,
) -> Option<IpAddr> {
    if runs.over || runs.attempts.is_empty() {
        return None;
    }
    match runs.address {
        Some(IpAddr::V4(own)) if network.addresses.lock().is_of_another(own, pod) => None,
        Some(own) => Some(own),
        // A pod that waits for an address has none either.
        None => {
            let object = node.cache.snapshot()?.get::<Pod>(&runs.key)?;
            on_host_network(&object.value).then(|| node.options.host_ip())
        }
    }
}

/// Whether a program outside the pod is known to answer at a port of the pod's own address, because
/// that is an address of the machine and the program listens on all of those.
async fn is_port_of_another(node: &NodeContext, pod: &Uid, runs: &Runs, port: u16) -> bool {
    let Some(IpAddr::V4(address)) = runs.address.filter(|address| is_local(*address)) else {
        return false;
    };
    let sockets = spawn_blocking(move || listener::on_all_addresses(address, port)).await;
    let Some(sockets) = sockets.filter(|sockets| !sockets.is_empty()) else { return false };
    let Some(executor) = node.executor(&runs.executor).filter(|it| it.kind() != WASM) else {
        return true;
    };
    let mut tasks = Vec::new();
    for task in runs.tasks(pod) {
        match executor.observe(&task).await {
            Observed::Running(started) => tasks.push(started.pid),
            Observed::Unreachable(_) => tasks.push(None),
            Observed::Created | Observed::Exited(_) | Observed::Absent => {}
        }
    }
    let Some(tasks) = tasks.into_iter().collect::<Option<Vec<u32>>>() else { return false };
    matches!(spawn_blocking(move || listener::is_held_by(&tasks, &sockets)).await, Some(Ok(false)))
}

/// The task for the latest run of a container, and its executor.
pub(crate) fn find_task(
    node: &NodeContext,
    pods: &PodManager,
    pod: &ObjectKey,
    container: &str,
) -> Result<(SharedExecutor, TaskId), Error> {
    let no_run =
        |reason: String| Error::NoRun { pod: pod.clone(), container: container.to_owned(), reason };
    let (uid, runs) = pods.runs(pod).ok_or_else(|| Error::NoPod(pod.clone()))?;
    let attempt = runs.attempts.get(container).copied();
    let attempt = attempt.ok_or_else(|| no_run("has not run".to_owned()))?;
    let executor = node.executor(&runs.executor);
    let executor = executor.ok_or_else(|| no_run(node.no_executor(&runs.executor)))?;
    Ok((executor.clone(), TaskId { pod: uid, name: container.to_owned(), attempt }))
}
