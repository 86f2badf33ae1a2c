//! The shim's connections. Reading and writing frames never blocks.

use super::setup::log_error;
use crate::os::scm_rights;
use crate::protocol::wire::{ReceiveBuffer, Reply, Request, decode, encode};
use quorate_seams::Monotonic;
use rustix::io::Errno;
use rustix::net::{SendFlags, SocketFlags, accept_with, send};
use std::collections::BTreeMap;
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};
use std::time::Duration;

/// Maximum number of connections. Others wait in the listener's queue.
const MAX_CONNECTIONS: usize = 128;

/// Maximum number of unread bytes before a connection is closed. A subscriber that is too slow
/// reconnects and gets all states again.
const MAX_UNREAD: usize = 16 << 20;

/// Number of unread bytes from which on a task's output waits for an attached client.
const BACKPRESSURE_BYTES: usize = 256 * 1024;

/// How long output waits for a client that does not read, before its connection is closed.
const SLOW_CLIENT_TIMEOUT: Duration = Duration::from_secs(30);

/// Identifies a connection.
pub(super) type ConnId = u64;

/// All connections.
#[derive(Debug, Default)]
pub(super) struct Conns {
    next: ConnId,
    open: BTreeMap<ConnId, Conn>,
}

#[derive(Debug)]
struct Conn {
    socket: OwnedFd,
    incoming: ReceiveBuffer,
    outbox: Vec<u8>,
    subscribed: bool,
    /// Output waits for it however long that takes.
    lossless: bool,
    /// Descriptors that arrived with requests that are still unanswered.
    descriptors: Vec<OwnedFd>,
    /// Since when output has been waiting for this connection.
    stuck: Option<Monotonic>,
}

impl Conns {
    /// Whether another connection can be accepted.
    pub(super) fn has_room(&self) -> bool {
        self.open.len() < MAX_CONNECTIONS
    }

    /// Accepts a connection from the listener, unless its peer is another user.
    pub(super) fn accept(&mut self, listener: &OwnedFd) {
        let socket = match accept_with(listener, SocketFlags::CLOEXEC | SocketFlags::NONBLOCK) {
            Ok(socket) => socket,
            Err(Errno::AGAIN | Errno::INTR | Errno::CONNABORTED) => return,
            Err(errno) => return log_error(&format!("cannot accept a connection: {errno}")),
        };
        let peer = rustix::net::sockopt::socket_peercred(&socket);
        if peer.is_ok_and(|peer| peer.uid == rustix::process::geteuid()) {
            let conn = Conn {
                socket,
                incoming: ReceiveBuffer::default(),
                outbox: Vec::new(),
                subscribed: false,
                lossless: false,
                descriptors: Vec::new(),
                stuck: None,
            };
            self.open.insert(self.next, conn);
            self.next += 1;
        }
    }

    /// All connections to poll, and whether each has bytes to send.
    pub(super) fn sockets(&self) -> impl Iterator<Item = (ConnId, BorrowedFd<'_>, bool)> {
        self.open.iter().map(|(id, conn)| (*id, conn.socket.as_fd(), !conn.outbox.is_empty()))
    }

    /// Reads the requests from a connection, or the reason why one is malformed. Connections that
    /// are closed or violate the framing are dropped.
    pub(super) fn read(&mut self, id: ConnId) -> Vec<std::io::Result<Request>> {
        let Some(conn) = self.open.get_mut(&id) else { return Vec::new() };
        let gone = conn.fill();
        let mut requests = Vec::new();
        let broken = loop {
            match conn.incoming.take() {
                Ok(Some(body)) => requests.push(decode(&body)),
                Ok(None) => break false,
                Err(_) => break true,
            }
        };
        if gone || broken {
            self.open.remove(&id);
        }
        requests
    }

    /// Takes the descriptors that arrived with a request.
    pub(super) fn descriptors(&mut self, id: ConnId) -> Vec<OwnedFd> {
        let conn = self.open.get_mut(&id);
        conn.map(|conn| std::mem::take(&mut conn.descriptors)).unwrap_or_default()
    }

    /// Whether a connection still exists.
    pub(super) fn is_open(&self, id: ConnId) -> bool {
        self.open.contains_key(&id)
    }

    /// Whether output for this connection has to wait.
    pub(super) fn is_behind(&self, id: ConnId) -> bool {
        self.open.get(&id).is_some_and(|conn| conn.outbox.len() > BACKPRESSURE_BYTES)
    }

    /// Closes connections for which output has waited too long.
    pub(super) fn drop_stuck(&mut self, now: Monotonic) {
        self.open.retain(|_, conn| {
            if conn.lossless || conn.outbox.len() <= BACKPRESSURE_BYTES {
                return true;
            }
            now - *conn.stuck.get_or_insert(now) < SLOW_CLIENT_TIMEOUT
        });
    }

    /// The time until [`Conns::drop_stuck`] has to be called again.
    pub(super) fn stall_timeout(&self) -> Option<Duration> {
        self.open
            .values()
            .any(|conn| conn.outbox.len() > BACKPRESSURE_BYTES)
            .then_some(SLOW_CLIENT_TIMEOUT / 4)
    }

    /// Sends a reply together with a descriptor, to a connection without other pending replies.
    pub(super) fn hand_over(&mut self, id: ConnId, reply: &Reply, descriptor: Option<OwnedFd>) {
        let Some(conn) = self.open.get_mut(&id) else { return };
        let descriptors: Vec<_> = descriptor.iter().map(AsFd::as_fd).collect();
        let frame = encode(reply).unwrap_or_default();
        // An empty socket accepts such a short message completely. Otherwise, the peer violates the
        // protocol.
        if scm_rights::send(&conn.socket, &frame, &descriptors) != Ok(frame.len()) {
            self.open.remove(&id);
        }
    }

    /// Sends a reply, unless the connection is closed.
    pub(super) fn reply(&mut self, id: ConnId, reply: &Reply) {
        let Some(conn) = self.open.get_mut(&id) else { return };
        match encode(reply) {
            Ok(frame) => {
                conn.outbox.extend(frame);
                self.flush(id);
            }
            Err(error) => {
                log_error(&format!("cannot send a reply: {error}"));
                self.open.remove(&id);
            }
        }
    }

    /// Sends a message to all subscribers.
    pub(super) fn publish(&mut self, reply: &Reply) {
        let subscribers: Vec<_> =
            self.open.iter().filter(|(_, conn)| conn.subscribed).map(|(id, _)| *id).collect();
        for id in subscribers {
            self.reply(id, reply);
        }
    }

    /// Makes sure that a connection gets all output, however slowly it reads.
    pub(super) fn make_lossless(&mut self, id: ConnId) {
        if let Some(conn) = self.open.get_mut(&id) {
            conn.lossless = true;
        }
    }

    /// Closes all connections. Blocks until the lossless ones have their output, or their clients are gone.
    pub(super) fn finish(mut self) {
        self.open.retain(|_, conn| conn.lossless);
        for mut conn in self.open.into_values() {
            if rustix::io::ioctl_fionbio(&conn.socket, false).is_ok() {
                conn.drain();
            }
        }
    }

    /// Turns a connection into a subscription.
    pub(super) fn subscribe(&mut self, id: ConnId) {
        if let Some(conn) = self.open.get_mut(&id) {
            conn.subscribed = true;
        }
    }

    /// Sends as much as the peer accepts now.
    pub(super) fn flush(&mut self, id: ConnId) {
        if self.open.get_mut(&id).is_some_and(|conn| !conn.drain()) {
            self.open.remove(&id);
        }
    }
}

impl Conn {
    /// Reads the available bytes. Returns whether the peer is gone.
    fn fill(&mut self) -> bool {
        let mut buffer = [0; 16 * 1024];
        loop {
            match scm_rights::receive(&self.socket, &mut buffer) {
                Ok((0, _)) => return true,
                Ok((length, descriptors)) => {
                    self.incoming.push(&buffer[..length]);
                    self.descriptors.extend(descriptors);
                    self.descriptors.truncate(scm_rights::MAX_DESCRIPTORS);
                }
                Err(Errno::AGAIN) => return false,
                Err(Errno::INTR) => {}
                Err(_) => return true,
            }
        }
    }

    /// Writes as much as the socket accepts. Returns whether to keep the connection.
    fn drain(&mut self) -> bool {
        while !self.outbox.is_empty() {
            match send(&self.socket, &self.outbox, SendFlags::NOSIGNAL) {
                Ok(length) => {
                    self.outbox.drain(..length);
                    self.stuck = None;
                }
                Err(Errno::AGAIN) => break,
                Err(Errno::INTR) => {}
                Err(_) => return false,
            }
        }
        self.outbox.len() <= MAX_UNREAD
    }
}
