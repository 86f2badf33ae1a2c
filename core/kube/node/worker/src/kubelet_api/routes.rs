//! The ways from a server to a node: its address, its tunnel, and its tunnels to other servers.

use crate::kubelet_api::tunnel::{Port, Tunnels};
use quorate_api_client::Route;
use quorate_http::{Io, Monitored, dial_any};
use quorate_seams::{SharedClock, timeout};
use std::io;
use std::net::SocketAddr;
use std::time::Duration;

const DIAL_TIMEOUT: Duration = Duration::from_secs(10);
/// The delay that a firewall in front of a node causes.
const DIRECT_HEAD_START: Duration = Duration::from_millis(250);
/// A tunnel that works needs two round trips.
const TUNNEL_HEAD_START: Duration = Duration::from_secs(3);

/// The routes in the order in which they are tried. The address comes last if the node calls from another one, as it does
/// behind NAT: here, that address may belong to a stranger.
pub(crate) fn to(
    node: &str,
    address: Option<SocketAddr>,
    tunnels: &Tunnels,
    clock: &SharedClock,
) -> Vec<Route> {
    let through = |is_here: bool| {
        let captured = (tunnels.clone(), node.to_owned());
        Route::new(TUNNEL_HEAD_START, move || {
            let (tunnels, node) = captured.clone();
            async move {
                match is_here {
                    true => tunnels.open_here(&node, Port::Kubelet).await,
                    false => tunnels.open_elsewhere(&node, Port::Kubelet).await,
                }
            }
        })
    };
    let mut routes = vec![through(true), through(false)];
    if let Some(address) = address {
        let is_translated =
            tunnels.origin(node).is_some_and(|from| from != address.ip() && !from.is_loopback());
        let (tunnels, node, clock) = (tunnels.clone(), node.to_owned(), clock.clone());
        let direct = Route::new(DIRECT_HEAD_START, move || {
            dial(node.clone(), address, tunnels.clone(), clock.clone())
        });
        routes.insert(if is_translated { routes.len() } else { 0 }, direct);
    }
    routes
}

/// Dials a node. A tunnel that it opens meanwhile will do, too: the server may just have started.
async fn dial(
    node: String,
    address: SocketAddr,
    tunnels: Tunnels,
    clock: SharedClock,
) -> io::Result<Box<dyn Io>> {
    tokio::select! {
        stream = timeout(&*clock, DIAL_TIMEOUT, dial_any(vec![address])) => {
            let late = || io::Error::other(format!("no connection within {DIAL_TIMEOUT:?}"));
            Ok(Box::new(Monitored::new(stream.ok_or_else(late)??)))
        }
        stream = tunnels.wait_for_stream(&node, Port::Kubelet), if !tunnels.has(&node) => Ok(stream),
    }
}
