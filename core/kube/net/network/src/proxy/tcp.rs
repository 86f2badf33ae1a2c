//! Accepts the TCP connections to an address of a Service, and forwards them to its pods.
//!
//! Invariant: clients take a handshake for a sign that a pod serves. So the socket does not listen while the Service has
//! no endpoints, and does not hear clients that may reach none of them.

mod socket_filter;

use crate::machine::keep_alive::keep_alive;
use crate::proxy::backend::{Backends, Connection};
use crate::proxy::connection_limit::{AddressShare, ConnectionPermit};
use crate::proxy::listeners::{Port, listen};
use crate::proxy::relay::relay;
use crate::proxy::traffic::Flow;
use crate::proxy::{ERROR_BACKOFF, Shared, origin};
use crate::table::Protocol;
use quorate_seams::TaskSet;
use rustix::net::Shutdown;
use rustix::net::sockopt::{set_socket_reuseaddr, set_tcp_nodelay};
use socket_filter::SocketFilter;
use std::collections::BTreeSet;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::os::fd::AsFd;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use tokio::net::{TcpListener, TcpStream};

/// How many connections may wait to be accepted.
const BACKLOG: i32 = 1024;

/// Serves an address until the future is dropped.
pub(crate) async fn accept(
    address: SocketAddr,
    port: Port,
    backends: Arc<Backends>,
    shared: Arc<Shared>,
    connections: Arc<TaskSet>,
) {
    let (share, mut policies) = (AddressShare::default(), shared.dialer.policies.subscribe());
    let mut rules = shared.listeners.services.subscribe();
    loop {
        let (mut listener, notice) = listen::<TcpListener>(address, port, &shared).await;
        // Accepted connections inherit these options.
        prepare(&listener);
        let mut filter = SocketFilter::new(address);
        let flow = shared.traffic.at(address);
        let error = loop {
            let (replaced, backing) = (backends.replaced.notified(), backends.backing());
            if backing.rejects() {
                match refuse_until_served(listener, &backends).await {
                    Ok(resumed) => listener = resumed,
                    Err(error) => break error,
                }
                continue;
            }
            filter.update(&listener, backing, &shared);
            tokio::select! {
                biased;
                () = replaced => {}
                _ = policies.changed() => {}
                _ = rules.changed() => {}
                () = accept_all(&listener, (address, &share, &flow), &backends, &shared, &connections) => {}
            }
        };
        drop(notice);
        tracing::warn!(%address, %error, "lost the socket of a Service, opening another");
        shared.seams.clock.sleep(shared.options.bind_retry).await;
    }
}

/// Stops listening until the Service has endpoints. The socket stays bound, so that no other program takes its port.
async fn refuse_until_served(
    listener: TcpListener,
    backends: &Backends,
) -> io::Result<TcpListener> {
    let socket = listener.into_std()?;
    set_socket_reuseaddr(&socket, false)?;
    rustix::net::shutdown(&socket, Shutdown::Read)?;
    loop {
        let replaced = backends.replaced.notified();
        if !backends.backing().rejects() {
            break;
        }
        replaced.await;
    }
    set_socket_reuseaddr(&socket, true)?;
    rustix::net::listen(&socket, BACKLOG)?;
    TcpListener::from_std(socket)
}

/// Never returns. Cancel safe.
async fn accept_all(
    listener: &TcpListener,
    (address, share, flow): (SocketAddr, &AddressShare, &Arc<Flow>),
    backends: &Arc<Backends>,
    shared: &Arc<Shared>,
    connections: &TaskSet,
) {
    loop {
        match quorate_http::descriptors::accept(listener).await {
            Ok((client, from)) => {
                let Some(permit) = shared.connection_limit.acquire(share, address) else {
                    shared.traffic.turn_away();
                    continue;
                };
                let (backends, shared, flow) = (backends.clone(), shared.clone(), flow.clone());
                let from = origin(from, client.local_addr());
                connections.spawn(serve(client, from, backends, shared, (flow, permit)));
            }
            Err(error) => {
                // The process is out of file descriptors, or the client left before it was
                // accepted.
                tracing::warn!(%address, %error, "cannot accept a connection to a Service");
                shared.seams.clock.sleep(ERROR_BACKOFF).await;
            }
        }
    }
}

/// Sets `TCP_NODELAY`, so that small answers are sent at once, and keep-alive, to detect lost
/// peers. Both are optional, so errors are ignored.
fn prepare(socket: &impl AsFd) {
    let _ = set_tcp_nodelay(socket, true);
    let _ = keep_alive(socket);
}

/// Serves one connection. No data is sent before a pod has accepted, so trying another pod is safe.
async fn serve(
    client: TcpStream,
    from: IpAddr,
    backends: Arc<Backends>,
    shared: Arc<Shared>,
    (flow, _permit): (Arc<Flow>, ConnectionPermit),
) {
    let connected = if backends.is_api() {
        Box::pin(connect_to_api(&backends, &shared, from)).await
    } else {
        connect(&backends, &shared, from).await
    };
    let Some((pod, _counted)) = connected else {
        shared.counters.refused.fetch_add(1, Ordering::Relaxed);
        flow.refuse(1);
        return;
    };
    shared.counters.forwarded.fetch_add(1, Ordering::Relaxed);
    let _open = flow.forward();
    prepare(&pod);
    // Either side may close or reset the connection at any time; that is not an error of the proxy.
    let _ = relay(client, pod, shared.options.buffer_bytes, &shared.pipes).await;
}

/// Connects to an endpoint of the API, or else to a server of this node on behalf of one that the client may reach.
async fn connect_to_api(
    backends: &Arc<Backends>,
    shared: &Shared,
    client: IpAddr,
) -> Option<(TcpStream, Connection)> {
    if !shared.knows(client).await {
        return None;
    }
    let clock = &*shared.seams.clock;
    let fallback = async {
        let chosen = shared.choose(backends, &BTreeSet::new(), client, Protocol::Tcp)?;
        Some((shared.api_fallback.connect(chosen.address.port(), clock).await?, chosen))
    };
    shared.api_fallback.endpoints.race(connect(backends, shared, client), fallback, clock).await
}

async fn connect(
    backends: &Arc<Backends>,
    shared: &Shared,
    client: IpAddr,
) -> Option<(TcpStream, Connection)> {
    if !shared.knows(client).await {
        return None;
    }
    let mut hold = shared.dialer.activator().hold(backends, client).await;
    loop {
        if let Some((pod, mut chosen)) = connect_to_any(backends, shared, client).await {
            hold.inspect(|hold| hold.keep_for(&mut chosen));
            return Some((pod, chosen));
        }
        if !hold.as_mut()?.retry().await {
            return None;
        }
    }
}

/// Tries each pod once.
async fn connect_to_any(
    backends: &Arc<Backends>,
    shared: &Shared,
    client: IpAddr,
) -> Option<(TcpStream, Connection)> {
    let clock = &shared.seams.clock;
    let mut tried = BTreeSet::new();
    loop {
        let chosen = shared.choose(backends, &tried, client, Protocol::Tcp)?;
        let (address, limit) = (chosen.address, shared.options.connect_timeout);
        let has_others = || {
            let is_api = backends.is_api();
            let is_allowed = |pod| shared.dialer.allows(client, pod, Protocol::Tcp, is_api);
            backends.any(|pod| pod != address && !tried.contains(&pod) && is_allowed(pod))
        };
        let attempt = shared.dialer.connect_within(address, limit, &has_others).await;
        match attempt {
            Ok(pod) => return Some((pod, chosen)),
            Err(_) => {
                backends.eject(chosen.address, clock.now());
                shared.counters.retried.fetch_add(1, Ordering::Relaxed);
                tried.insert(chosen.address);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ProxyOptions;
    use crate::proxy::connection_limit::ConnectionLimit;
    use crate::table::Backing;
    use quorate_seams::{Seams, Task, spawn, unused_loopback};
    use std::net::Ipv4Addr;
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::task::yield_now;

    /// Serves an address that has this pod as its only backend.
    fn lead(address: SocketAddr, pod: &TcpListener, shared: &Arc<Shared>) -> Task<()> {
        let (backends, pods) = (Backends::default(), BTreeSet::from([pod.local_addr().unwrap()]));
        backends.replace(&Backing { pods, ..Backing::default() });
        spawn(accept(address, Port::Own, Arc::new(backends), Arc::clone(shared), Arc::default()))
    }

    async fn pod() -> TcpListener {
        TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.unwrap()
    }

    /// Connects as soon as there is a listener.
    async fn client(address: SocketAddr) -> TcpStream {
        loop {
            match TcpStream::connect(address).await {
                Ok(stream) => return stream,
                Err(_) => yield_now().await,
            }
        }
    }

    #[tokio::test]
    async fn a_flood_at_a_hanging_pod_leaves_connections_for_other_services() {
        let (silent, web) = (pod().await, pod().await);
        let seams = Seams::system();
        let shared = Shared::new(seams, ProxyOptions::default());
        let shared = Arc::new(Shared { connection_limit: ConnectionLimit::new(8), ..shared });
        let addresses = unused_loopback(2).unwrap();
        let (flooded, quiet) = (addresses[0], addresses[1]);
        let _serving = [lead(flooded, &silent, &shared), lead(quiet, &web, &shared)];
        let mut flood = Vec::new();
        for _ in 0..20 {
            flood.push(client(flooded).await);
        }
        while shared.traffic.turned_away() < 16 {
            yield_now().await;
        }
        let mut asking = client(quiet).await;
        let answering = async { web.accept().await.unwrap().0.write_all(b"hello").await };
        let mut said = String::new();
        let (answered, heard) = tokio::join!(answering, asking.read_to_string(&mut said));
        answered.and(heard).unwrap();
        assert_eq!(said, "hello");
        assert_eq!(shared.traffic.turned_away(), 16, "the others are still open");
    }
}
