//! Says in the Node object which rules the machine's firewalls lack, and notices changes of the machine.

use super::manager::NetworkManager;
use super::mode::NetworkMode;
use crate::backend::ports;
use crate::context::NodeContext;
use quorate_pod_network::Monitor;
use quorate_pod_network::firewall::{self, Missing};
use quorate_seams::{SharedClock, spawn_blocking};
use std::net::IpAddr;
use std::time::Duration;
use tokio::sync::Notify;

/// The conditions that say whether the firewalls let in the packets of pods, and those of other machines.
const PODS_CONDITION: &str = "FirewallAdmitsPods";
const NODES_CONDITION: &str = "FirewallAdmitsNodes";

/// How often the machine is checked for changes.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Notifies `changed` whenever the machine's interfaces, routes or firewalls have changed. Never returns.
pub(super) async fn watch(clock: &SharedClock, changed: &Notify) {
    let mut monitor = match spawn_blocking(Monitor::open).await {
        Some(Ok(monitor)) => Some(monitor),
        other => {
            let error = other.and_then(Result::err).map(|error| error.to_string());
            tracing::warn!(error, "changes of the machine's network are noticed late");
            None
        }
    };
    // Something may have changed before the monitor was there.
    changed.notify_one();
    while let Some(mut known) = monitor.take() {
        clock.tick(POLL_INTERVAL).await;
        let polled = spawn_blocking(move || (known.has_changed(), known)).await;
        if polled.as_ref().is_some_and(|(has_changed, _)| *has_changed) {
            changed.notify_one();
        }
        monitor = polled.map(|(_, known)| known);
    }
    std::future::pending::<()>().await;
}

/// Updates the conditions. Closed ports count only once there are nodes on other machines.
pub(super) async fn report(node: &NodeContext, network: &NetworkManager) {
    let NetworkMode::Own(pods) = network.mode() else { return };
    set(node, PODS_CONDITION, &pods.missing_rules());
    let closed = match node.options.host_ip() {
        IpAddr::V4(address) if network.backends.has_peers() && !address.is_loopback() => {
            let kubelet = node.options.port.map(ports::of_kubelet);
            let ports: Vec<_> = kubelet.into_iter().chain(network.backends.ports()).collect();
            let report = spawn_blocking(move || firewall::inspect_at(address, &ports)).await;
            // Rules that cannot be read are reported with those for pods.
            report.and_then(Result::ok).map(|report| report.missing).unwrap_or_default()
        }
        _ => Vec::new(),
    };
    set(node, NODES_CONDITION, &closed);
}

fn set(node: &NodeContext, condition: &'static str, missing: &[Missing]) {
    let missing: Vec<String> = missing.iter().map(Missing::to_string).collect();
    let fault = (!missing.is_empty()).then(|| missing.join("; "));
    if fault.is_some() && node.conditions.lock().get(condition) != Some(&fault) {
        tracing::warn!(fault, "a rule of the machine's firewall is missing");
    }
    node.set_condition(condition, fault);
}
