//! UDP forwarding: the datagrams of one client go to one pod, and the pod's answers go back, until
//! both are silent for a while.
//!
//! ```text
//! client ── socket of the Service ── socket of the client's own ── pod
//! ```
//!
//! Invariant: a flood of clients uses a bounded number of sockets, and hardly any memory otherwise.

use crate::proxy::backend::{Backends, Connection};
use crate::proxy::connection_limit::{AddressShare, ConnectionPermit};
use crate::proxy::listeners::{Port, listen};
use crate::proxy::traffic::{Flow, Forwarded};
use crate::proxy::{ERROR_BACKOFF, Shared, origin};
use crate::table::Protocol;
use quorate_seams::{Monotonic, TaskSet, timeout};
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;
use tokio::net::UdpSocket;
use tokio::sync::Notify;
use tokio::task::coop::consume_budget;

/// The most clients of one address at the same time. One more takes the place of the one that has
/// sent nothing for the longest time.
pub(crate) const MAX_SESSIONS: usize = 4096;
/// How long a client keeps its pod while no datagrams are sent.
const SESSION_TIMEOUT: Duration = Duration::from_secs(60);
/// Larger than any datagram.
const BUFFER_BYTES: usize = 1 << 16;
/// The most datagrams that are forwarded before other tasks may run.
const BATCH_SIZE: usize = 64;

/// Serves an address, for at most so many clients at a time, until the future is dropped.
pub(crate) async fn serve(
    most: usize,
    address: SocketAddr,
    port: Port,
    backends: Arc<Backends>,
    shared: Arc<Shared>,
) {
    let (socket, notice) = listen::<UdpSocket>(address, port, &shared).await;
    let (socket, shared) = (Arc::new(socket), Arc::clone(&shared));
    let (flow, answering) = (shared.traffic.at(address), TaskSet::new());
    let (sessions, share) = (BTreeMap::new(), AddressShare::default());
    let mut relay =
        Relay { most, address, socket, backends, shared, flow, answering, sessions, share };
    // Dropped before the socket, whose port the next socket for this address may get.
    let _notice = notice;
    loop {
        let result = match relay.socket.readable().await {
            Ok(()) => relay.round().await,
            Err(error) => Err(error),
        };
        if let Err(error) = result {
            // The error may concern an earlier answer that the client did not accept, or may be
            // permanent.
            tracing::debug!(%address, %error, "cannot receive datagrams for a Service");
            relay.shared.seams.clock.sleep(ERROR_BACKOFF).await;
        }
    }
}

/// Forwards the datagrams sent to one address.
struct Relay {
    most: usize,
    address: SocketAddr,
    socket: Arc<UdpSocket>,
    backends: Arc<Backends>,
    shared: Arc<Shared>,
    flow: Arc<Flow>,
    /// The tasks that forward answers; they end with the address.
    answering: TaskSet,
    sessions: BTreeMap<SocketAddr, ClientSession>,
    share: AddressShare,
}

/// The connection between a client and its pod.
struct ClientSession {
    pod: SocketAddr,
    /// Dropped once both have been silent for too long.
    socket: Weak<UdpSocket>,
    /// Whether the client has sent a datagram since the last check.
    is_active: Arc<AtomicBool>,
    /// When the client sent its last datagram.
    heard: Monotonic,
    /// Ends the session early.
    end: Arc<Notify>,
}

impl Relay {
    /// Forwards the datagrams that clients have sent. The buffer exists only during this call,
    /// because most addresses are idle.
    async fn round(&mut self) -> io::Result<()> {
        let mut datagram = Vec::<u8>::with_capacity(BUFFER_BYTES);
        for _ in 0..BATCH_SIZE {
            consume_budget().await;
            datagram.clear();
            let client = match self.socket.try_recv_buf_from(&mut datagram) {
                Ok((_, client)) => client,
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => break,
                Err(error) => return Err(error),
            };
            match self.pod(client).await {
                // A datagram that the pod does not accept is dropped.
                Some(pod) => drop(pod.send(&datagram).await),
                None => {
                    self.shared.counters.refused.fetch_add(1, Ordering::Relaxed);
                    self.flow.refuse(1);
                }
            }
        }
        Ok(())
    }

    /// The socket that connects a client to its pod; `None` if no pod is available.
    async fn pod(&mut self, client: SocketAddr) -> Option<Arc<UdpSocket>> {
        let heard = self.shared.seams.clock.now();
        if let Some(session) = self.sessions.get_mut(&client)
            && let Some(pod) = session.socket.upgrade()
            && self.backends.has(session.pod)
        {
            session.is_active.store(true, Ordering::Relaxed);
            session.heard = heard;
            return Some(pod);
        }
        let (backends, from) = (&self.backends, origin(client, self.socket.local_addr()));
        let chosen = self.shared.choose(backends, &BTreeSet::new(), from, Protocol::Udp)?;
        // Only now: a client that reaches no pod takes nobody's place.
        if self.sessions.len() >= self.most {
            self.sessions.retain(|_, session| session.socket.strong_count() > 0);
        }
        if self.sessions.len() >= self.most {
            self.end_oldest();
        }
        let permit = self.shared.connection_limit.acquire(&self.share, self.address)?;
        let pod = Arc::new(self.shared.dialer.connect_udp(chosen.address).await.ok()?);
        let (is_active, end) = (Arc::new(AtomicBool::new(false)), Arc::new(Notify::new()));
        let (socket, address) = (Arc::downgrade(&pod), chosen.address);
        let session = ClientSession {
            pod: address,
            socket,
            is_active: is_active.clone(),
            heard,
            end: end.clone(),
        };
        self.sessions.insert(client, session);
        self.shared.counters.forwarded.fetch_add(1, Ordering::Relaxed);
        let replies = Replies {
            from: pod.clone(),
            to: self.socket.clone(),
            client,
            is_active,
            end,
            backends: self.backends.clone(),
            shared: self.shared.clone(),
            _counted: (chosen, self.flow.forward(), permit),
        };
        self.answering.spawn(replies.forward(address));
        Some(pod)
    }

    /// Ends the session of the client that has sent nothing for the longest time.
    fn end_oldest(&mut self) {
        let oldest = self.sessions.iter().min_by_key(|(_, session)| session.heard);
        let oldest = oldest.map(|(client, _)| *client);
        if let Some(session) = oldest.and_then(|client| self.sessions.remove(&client)) {
            session.end.notify_one();
        }
    }
}

/// Forwards answers from a pod to a client.
struct Replies {
    from: Arc<UdpSocket>,
    to: Arc<UdpSocket>,
    client: SocketAddr,
    is_active: Arc<AtomicBool>,
    end: Arc<Notify>,
    backends: Arc<Backends>,
    shared: Arc<Shared>,
    _counted: (Connection, Forwarded, ConnectionPermit),
}

impl Replies {
    /// Forwards answers until both sides have been silent for too long, the pod refuses datagrams,
    /// or another client needs the place.
    async fn forward(self, pod: SocketAddr) {
        let clock = &self.shared.seams.clock;
        loop {
            let answered = tokio::select! {
                answered = timeout(&**clock, SESSION_TIMEOUT, self.from.readable()) => answered,
                () = self.end.notified() => return,
            };
            match answered {
                None if self.is_active.swap(false, Ordering::Relaxed) => {}
                None => return,
                Some(_) => {
                    if self.round().await.is_err() {
                        // The pod does not listen: the next datagram goes to another one.
                        self.backends.eject(pod, clock.now());
                        return;
                    }
                }
            }
        }
    }

    /// Forwards the available answers. The buffer exists only during this call, because most
    /// sessions are idle.
    async fn round(&self) -> io::Result<()> {
        let mut datagram = Vec::<u8>::with_capacity(BUFFER_BYTES);
        for _ in 0..BATCH_SIZE {
            datagram.clear();
            match self.from.try_recv_buf(&mut datagram) {
                // An answer that the client does not accept is dropped.
                Ok(_) => drop(self.to.send_to(&datagram, self.client).await),
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => break,
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::table::Backing;
    use quorate_seams::{Seams, Task, spawn, unused_loopback};
    use std::net::Ipv4Addr;

    async fn connect(service: SocketAddr) -> io::Result<UdpSocket> {
        crate::Dialer::new(Seams::system().clock).connect_udp(service).await
    }

    /// A pod that answers with its name and the datagram.
    async fn pod(name: &'static str) -> (SocketAddr, Task<()>) {
        let socket = UdpSocket::bind((Ipv4Addr::LOCALHOST, 0)).await.unwrap();
        let address = socket.local_addr().unwrap();
        let answering = spawn(async move {
            let mut datagram = [0; 64];
            while let Ok((length, client)) = socket.recv_from(&mut datagram).await {
                let answer = [name.as_bytes(), &datagram[..length]].concat();
                socket.send_to(&answer, client).await.unwrap();
            }
        });
        (address, answering)
    }

    async fn asked(client: &UdpSocket, text: &str) -> String {
        let mut datagram = [0; 64];
        client.send(text.as_bytes()).await.unwrap();
        loop {
            let length = client.recv(&mut datagram).await.unwrap();
            let answer = String::from_utf8_lossy(&datagram[..length]).into_owned();
            // Answers to earlier datagrams may still arrive.
            if answer.ends_with(text) {
                return answer;
            }
        }
    }

    /// The first client of a Service. Until the proxy listens, datagrams are refused or lost.
    async fn first(service: SocketAddr, shared: &Shared) -> UdpSocket {
        let client = connect(service).await.unwrap();
        while shared.counters.forwarded.load(Ordering::Relaxed) == 0 {
            let _ = client.send(b"?").await;
            tokio::task::yield_now().await;
        }
        client
    }

    fn backing(pods: &[SocketAddr]) -> Backing {
        Backing { pods: pods.iter().copied().collect(), ..Backing::default() }
    }

    /// Serves a new address with this pod.
    fn start(most: usize, pod: SocketAddr) -> (SocketAddr, Arc<Backends>, Arc<Shared>, Task<()>) {
        let (service, backends) = (unused_loopback(1).unwrap()[0], Arc::new(Backends::default()));
        backends.replace(&backing(&[pod]));
        let shared = Arc::new(Shared::new(Seams::system(), Default::default()));
        let serving = spawn(serve(most, service, Port::Own, backends.clone(), shared.clone()));
        (service, backends, shared, serving)
    }

    #[tokio::test]
    async fn a_full_session_table_evicts_the_oldest() {
        let (a, _a) = pod("a").await;
        let (service, _, shared, _serving) = start(2, a);
        let oldest = first(service, &shared).await;
        let kept = connect(service).await.unwrap();
        assert_eq!(asked(&kept, "1").await, "a1");
        assert_eq!(asked(&connect(service).await.unwrap(), "2").await, "a2");
        while shared.traffic.read()[&service].open != 2 {
            tokio::task::yield_now().await;
        }
        assert_eq!(asked(&kept, "3").await, "a3");
        assert_eq!(shared.counters.forwarded.load(Ordering::Relaxed), 3);
        assert_eq!(asked(&oldest, "4").await, "a4");
        assert_eq!(shared.counters.forwarded.load(Ordering::Relaxed), 4, "it had to start again");
    }

    #[tokio::test]
    async fn a_client_without_a_backend_evicts_no_session() {
        let (a, _a) = pod("a").await;
        let (service, backends, shared, _serving) = start(1, a);
        let client = first(service, &shared).await;
        assert_eq!(asked(&client, "1").await, "a1");
        backends.replace(&Backing::default());
        connect(service).await.unwrap().send(b"?").await.unwrap();
        while shared.counters.refused.load(Ordering::Relaxed) == 0 {
            tokio::task::yield_now().await;
        }
        backends.replace(&backing(&[a]));
        assert_eq!(asked(&client, "2").await, "a2");
        assert_eq!(shared.counters.forwarded.load(Ordering::Relaxed), 1, "it goes on");
    }

    #[tokio::test]
    async fn a_session_lasts_as_long_as_its_pod() {
        let ((a, _a), (b, _b)) = (pod("a").await, pod("b").await);
        let (service, backends, shared, _serving) = start(MAX_SESSIONS, a);
        let client = first(service, &shared).await;
        assert_eq!(asked(&client, "1").await, "a1");
        backends.replace(&backing(&[a, b]));
        assert_eq!(asked(&client, "2").await, "a2");
        backends.replace(&backing(&[b]));
        assert_eq!(asked(&client, "3").await, "b3");
        assert_eq!(shared.counters.forwarded.load(Ordering::Relaxed), 2);
    }
}
