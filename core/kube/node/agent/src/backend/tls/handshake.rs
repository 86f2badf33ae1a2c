//! Opens and accepts the connections to other agents, directly or through a relay.

use super::liveness::Liveness;
use super::peer::Peer;
use super::{Forwarder, connection};
use quorate_http::{Io, allowance};
use quorate_seams::{Backoff, Monotonic, TaskSet, timeout};
use rustls::pki_types::ServerName;
use std::io::{self, Write};
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio_rustls::TlsStream;

/// Maximum number of concurrent handshakes. Further connections wait.
const MAX_HANDSHAKES: usize = 64;
/// The time limit for a TCP connection. TLS has as long again, and more if that was slow.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// The time limit for the handshake of a caller, whose distance is unknown.
const ACCEPT_TIMEOUT: Duration = Duration::from_secs(15);
/// How long a packet waits for a direct connection before a relay is asked.
const HEAD_START: Duration = Duration::from_millis(250);
/// First and longest wait before the next attempt to connect to a node.
const RETRY: Backoff = Backoff { base: Duration::from_millis(100), limit: Duration::from_secs(2) };
/// The same for a node that has never answered, as one behind NAT, while no packet waits for it.
const SLOW_RETRY: Backoff = Backoff { limit: Duration::from_secs(600), ..RETRY };
/// The same for a relay.
const RELAY_RETRY: Backoff = Backoff { limit: Duration::from_secs(8), ..RETRY };

/// A connection whose peer has proved its identity.
struct Session {
    stream: TlsStream<Box<dyn Io>>,
    /// When the handshake began.
    began: Monotonic,
}

impl Forwarder {
    /// Accepts connections of other agents.
    pub(super) async fn accept(self: Arc<Self>, listener: TcpListener) {
        let (connections, places) = (TaskSet::new(), Arc::new(Semaphore::new(MAX_HANDSHAKES)));
        // The semaphore is never closed.
        while let Ok(place) = Arc::clone(&places).acquire_owned().await {
            match quorate_http::descriptors::accept(&listener)
                .await
                .and_then(|(stream, _)| undelayed(stream))
            {
                Ok(stream) => connections.spawn(Arc::clone(&self).answer(stream, Some(place))),
                Err(error) => {
                    tracing::debug!(%error, "cannot accept a connection from another node");
                    self.clock.sleep(RETRY.base).await;
                }
            }
        }
    }

    /// Serves a connection. A relayed one has no `place` among the handshakes, because servers limit those.
    pub(super) async fn answer(
        self: Arc<Self>,
        stream: Box<dyn Io>,
        place: Option<OwnedSemaphorePermit>,
    ) {
        let (began, is_relayed) = (self.clock.now(), place.is_none());
        let Ok(stream) = self.within(ACCEPT_TIMEOUT, self.acceptor.accept(stream)).await else {
            return;
        };
        drop(place);
        let session = Session { stream: stream.into(), began };
        let Some(peer) = self.peers.read().values().find(|it| session.is_with(it)).cloned() else {
            return;
        };
        if is_relayed {
            peer.redial.notify_one();
        }
        self.carry(session, &peer, is_relayed).await;
    }

    /// Connects to a node, for as long as it is polled.
    pub(super) async fn keep_connected(self: Arc<Self>, peer: Arc<Peer>) {
        tokio::join!(self.keep_dialling(&peer), self.relay_on_demand(&peer));
    }

    /// Dials a node whenever there is no direct connection to it.
    async fn keep_dialling(&self, peer: &Peer) {
        let (mut wait, mut has_answered) = (RETRY.base, false);
        loop {
            if !peer.is_connected_directly() {
                let dial = TcpStream::connect((peer.node.address, peer.port));
                let lasted = self
                    .call(peer, false, async {
                        undelayed(self.within(CONNECT_TIMEOUT, dial).await?)
                    })
                    .await;
                has_answered |= lasted.is_some();
                // A peer that does not know this node yet closes the connection at once. The back-off continues then.
                if lasted > Some(RETRY.limit) {
                    wait = RETRY.base;
                }
            }
            // Without a relay, a node that cannot dial this one has no way to ask for a connection.
            let can_ask = self.relay.get().is_some();
            let retry = if has_answered || !can_ask { RETRY } else { SLOW_RETRY };
            timeout(&*self.clock, wait.min(retry.limit), peer.redial.notified()).await;
            wait = retry.after(wait);
        }
    }

    /// Connects through the relay when a packet finds no connection.
    async fn relay_on_demand(&self, peer: &Peer) {
        let mut wait = RELAY_RETRY.base;
        loop {
            peer.needed.notified().await;
            if !peer.has_waiting_packets() {
                continue;
            }
            peer.redial.notify_one();
            self.clock.sleep(HEAD_START).await;
            if peer.is_connected() {
                continue;
            }
            if let Some(relay) = self.relay.get()
                && self.call(peer, true, relay.connect(&peer.node.name)).await
                    > Some(RELAY_RETRY.limit)
            {
                wait = RELAY_RETRY.base;
                continue;
            }
            peer.drop_waiting_packets();
            self.clock.sleep(wait).await;
            wait = RELAY_RETRY.after(wait);
        }
    }

    /// Opens a connection and carries packets over it. Returns how long it has lasted, if it was opened.
    async fn call(
        &self,
        peer: &Peer,
        is_relayed: bool,
        dial: impl Future<Output = io::Result<Box<dyn Io>>>,
    ) -> Option<Duration> {
        let dialled = self.clock.now();
        let opened = async {
            let stream = dial.await?;
            let (name, began) = (ServerName::from(IpAddr::V4(peer.node.address)), self.clock.now());
            let limit = CONNECT_TIMEOUT + allowance(began - dialled);
            let stream = self.within(limit, self.connector.connect(name, stream)).await?.into();
            // The certificate of another known node is not enough.
            Some(Session { stream, began })
                .filter(|it| it.is_with(peer))
                .ok_or_else(|| io::Error::other("another node has answered"))
        };
        let session = opened.await.inspect_err(|error| {
            tracing::debug!(node = peer.node.name, is_relayed, %error, "cannot connect to a node");
        });
        let began = self.clock.now();
        self.carry(session.ok()?, peer, is_relayed).await;
        Some(self.clock.now() - began)
    }

    /// Carries packets over a connection until it ends.
    async fn carry(&self, session: Session, peer: &Peer, is_relayed: bool) {
        let Some((_connected, queue)) = peer.connect(is_relayed) else { return };
        let receive = |packet: &[u8]| {
            if peer.may_send(packet, &self.pods) {
                // The kernel either accepts a packet immediately or has no room for it. It is dropped then.
                let _ = self.packets.get_ref().write_all(packet);
            }
        };
        let liveness = Liveness::new(self.clock.now() - session.began, is_relayed);
        let ended = connection::carry(session.stream, queue, liveness, &self.clock, receive).await;
        tracing::debug!(
            node = peer.node.name,
            is_relayed,
            ?ended,
            "the connection to a node has ended"
        );
    }

    async fn within<T>(
        &self,
        limit: Duration,
        step: impl Future<Output = io::Result<T>>,
    ) -> io::Result<T> {
        timeout(&*self.clock, limit, step).await.ok_or(io::ErrorKind::TimedOut)?
    }
}

impl Session {
    fn is_with(&self, peer: &Peer) -> bool {
        let shown = self.stream.get_ref().1.peer_certificates().and_then(<[_]>::first);
        shown.is_some_and(|shown| shown[..] == peer.certificate[..])
    }
}

fn undelayed(stream: TcpStream) -> io::Result<Box<dyn Io>> {
    stream.set_nodelay(true)?;
    Ok(Box::new(stream))
}
