//! Reports ports that are in use already.
//!
//! Pods that share their node's network only differ in their addresses. A program that listens at
//! `0.0.0.0` occupies its port at all of them. Programs of other pods then cannot use that port, or
//! this one answers their probes.

use crate::context::NodeContext;
use crate::lifecycle::status::ContainerEvent;
use quorate_executor::TaskConfig;
use quorate_types::ObjectKey;
use std::io;
use std::net::SocketAddr;
use tokio::net::TcpSocket;

/// Records an event if another program listens at an address where this container is going to
/// listen. `task` runs in the node's network.
pub(super) fn warn_if_port_taken(node: &NodeContext, task: &TaskConfig) {
    let Some(address) = task.serves.iter().find(|address| is_taken(**address)) else { return };
    let message = format!(
        "Another program listens at {address}, probably at 0.0.0.0. Pods that share the network of their node \
         have to listen at their own addresses (status.podIP), or at different ports. Pods get networks \
         of their own with root, or with 'mini-kube dev --rootless'"
    );
    let event = ContainerEvent::warning(&task.id.name, "PortInUse", message);
    let pod = ObjectKey::namespaced(&task.namespace, &task.pod_name);
    node.events.record_of(&pod, &task.id.pod, event);
}

/// Whether another program listens there. Old connections of a former run do not count.
fn is_taken(address: SocketAddr) -> bool {
    let socket = if address.is_ipv4() { TcpSocket::new_v4() } else { TcpSocket::new_v6() };
    let bound = socket.and_then(|socket| {
        socket.set_reuseaddr(true)?;
        socket.bind(address)
    });
    bound.is_err_and(|error| error.kind() == io::ErrorKind::AddrInUse)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::net::TcpListener;

    #[test]
    fn a_program_that_listens_at_all_addresses_has_the_port_of_each() {
        for (at, takes) in [("0.0.0.0:0", true), ("127.0.0.1:0", false)] {
            let listener = TcpListener::bind(at).unwrap();
            let port = listener.local_addr().unwrap().port();
            assert_eq!(is_taken(SocketAddr::from(([127, 9, 8, 7], port))), takes, "{at}");
        }
    }
}
