//! Another node, with the queues of the connections to it.

use super::BackendData;
use crate::PodAddresses;
use crate::backend::PeerNode;
use bytes::Bytes;
use quorate_seams::sync::Mutex;
use std::net::Ipv4Addr;
use tokio::sync::{Notify, mpsc};

/// Number of packets that can wait for a connection. Further packets are dropped.
const QUEUE: usize = 512;
/// The same while the connection is being opened.
const WAITING: usize = 32;
/// Maximum number of connections to one node. There are two when both sides connect at the same
/// time. A further one ends the oldest, which a NAT may have forgotten.
const CONNECTIONS: usize = 4;

/// Another node.
#[derive(Debug)]
pub(super) struct Peer {
    pub(super) node: PeerNode,
    /// The certificate that identifies the node, in DER format.
    pub(super) certificate: Vec<u8>,
    pub(super) port: u16,
    /// Notified when a packet finds no connection.
    pub(super) needed: Notify,
    /// Notified when a direct connection would save a relayed one.
    pub(super) redial: Notify,
    /// The pod ranges of all nodes on its machine.
    sources: Vec<PodAddresses>,
    queues: Mutex<Queues>,
}

#[derive(Debug, Default)]
struct Queues {
    /// Set when the node is no longer a peer. It gets no further connections.
    over: bool,
    /// Number of connections so far.
    count: u64,
    open: Vec<Queue>,
    waiting: Vec<Bytes>,
}

#[derive(Debug)]
struct Queue {
    number: u64,
    is_relayed: bool,
    packets: mpsc::Sender<Bytes>,
}

/// A registered connection. Dropping this removes it.
#[derive(Debug)]
pub(super) struct Connected<'p> {
    peer: &'p Peer,
    number: u64,
}

impl Drop for Connected<'_> {
    fn drop(&mut self) {
        self.peer.queues.lock().open.retain(|queue| queue.number != self.number);
    }
}

impl Peer {
    pub(super) fn new(node: PeerNode, data: BackendData, sources: Vec<PodAddresses>) -> Self {
        Self {
            node,
            certificate: data.certificate.0,
            port: data.port,
            needed: Notify::new(),
            redial: Notify::new(),
            sources,
            queues: Mutex::default(),
        }
    }

    /// Whether both describe the same node in the same state.
    pub(super) fn is_same(&self, other: &Self) -> bool {
        // The node includes the published text, and thereby the certificate and the port.
        (&self.node, &self.sources) == (&other.node, &other.sources)
    }

    pub(super) fn is_connected(&self) -> bool {
        !self.queues.lock().open.is_empty()
    }

    pub(super) fn is_connected_directly(&self) -> bool {
        self.queues.lock().open.iter().any(|queue| !queue.is_relayed)
    }

    pub(super) fn has_waiting_packets(&self) -> bool {
        !self.queues.lock().waiting.is_empty()
    }

    pub(super) fn drop_waiting_packets(&self) {
        self.queues.lock().waiting.clear();
    }

    /// Registers a connection and returns the packets to send over it; `None` if the node is no
    /// longer a peer.
    pub(super) fn connect(
        &self,
        is_relayed: bool,
    ) -> Option<(Connected<'_>, mpsc::Receiver<Bytes>)> {
        let mut queues = self.queues.lock();
        if queues.over {
            return None;
        }
        if queues.open.len() >= CONNECTIONS {
            queues.open.remove(0);
        }
        let (sender, packets) = mpsc::channel(QUEUE);
        queues.waiting.drain(..).for_each(|packet| drop(sender.try_send(packet)));
        queues.count += 1;
        let number = queues.count;
        queues.open.push(Queue { number, is_relayed, packets: sender });
        Some((Connected { peer: self, number }, packets))
    }

    /// Ends all connections.
    pub(super) fn hang_up(&self) {
        let mut queues = self.queues.lock();
        queues.over = true;
        queues.open.clear();
    }

    /// Sends a packet over the newest direct connection, or else the newest relayed one.
    pub(super) fn send(&self, packet: &[u8]) {
        let mut queues = self.queues.lock();
        if let Some(queue) =
            queues.open.iter().max_by_key(|queue| (!queue.is_relayed, queue.number))
        {
            // If the queue is full, the packet is dropped. As with any IP network, retransmission
            // is up to the sender.
            let _ = queue.packets.try_send(Bytes::copy_from_slice(packet));
        } else if queues.waiting.len() < WAITING {
            queues.waiting.push(Bytes::copy_from_slice(packet));
            self.needed.notify_one();
        }
    }

    /// Whether a packet comes from the peer's machine and is addressed to this node or one of its
    /// pods.
    pub(super) fn may_send(&self, packet: &[u8], to_pods: &PodAddresses) -> bool {
        ends(packet).is_some_and(|(from, to)| {
            self.sources.iter().any(|range| range.subnet().contains(from))
                && to_pods.subnet().contains(to)
        })
    }
}

/// Source and destination of a packet; `None` if it is not IPv4.
pub(super) fn ends(packet: &[u8]) -> Option<(Ipv4Addr, Ipv4Addr)> {
    let address = |at: usize| {
        let bytes: [u8; 4] = packet.get(at..at + 4)?.try_into().ok()?;
        Some(Ipv4Addr::from(bytes))
    };
    let is_whole = packet.len() >= 20 && packet[0] >> 4 == 4;
    address(12).zip(address(16)).filter(|_| is_whole)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A packet without payload.
    fn packet(from: [u8; 4], to: [u8; 4]) -> Vec<u8> {
        [&[0x45_u8, 0, 0, 20, 0, 0, 0, 0, 64, 17, 0, 0][..], &from, &to].concat()
    }

    fn range(third: u8) -> PodAddresses {
        PodAddresses::new([10, 20, third, 0].into(), 24).unwrap()
    }

    fn peer() -> Peer {
        let (name, address) = ("far".to_owned(), [192, 168, 7, 2].into());
        let node = PeerNode { name, address, pods: range(3), backend_data: String::new() };
        let data = serde_json::from_str(r#"{"Certificate":"AQ==","Port":7,"Version":1}"#).unwrap();
        Peer::new(node, data, vec![range(3), range(4)])
    }

    #[test]
    fn only_packets_of_its_machine_for_pods_of_this_node_are_taken() {
        let peer = peer();
        let may = |from, to| peer.may_send(&packet(from, to), &range(1));
        assert!(may([10, 20, 3, 9], [10, 20, 1, 2]) && may([10, 20, 4, 1], [10, 20, 1, 1]));
        assert!(!may([10, 20, 5, 9], [10, 20, 1, 2]), "somebody else's pod");
        assert!(!may([10, 20, 3, 9], [10, 20, 2, 2]), "not for this node");
        assert!(!may([10, 20, 3, 9], [192, 168, 7, 1]), "it carries nothing beyond the cluster");
        let mut other = packet([10, 20, 3, 9], [10, 20, 1, 2]);
        other[0] = 0x60;
        assert!(!peer.may_send(&other, &range(1)) && !peer.may_send(&other[..19], &range(1)));
        assert!(!peer.may_send(&[], &range(1)));
    }

    #[test]
    fn a_queue_is_bounded_and_the_latest_direct_connection_is_used() {
        let peer = peer();
        peer.send(&[1]);
        assert!(!peer.is_connected());
        let (first, mut early) = peer.connect(false).unwrap();
        let (second, mut late) = peer.connect(false).unwrap();
        let _relayed = peer.connect(true).unwrap();
        assert_eq!(&early.try_recv().unwrap()[..], [1], "it has waited for a connection");
        (0..2 * QUEUE).for_each(|_| peer.send(&[2]));
        assert!(early.try_recv().is_err());
        let count = std::iter::from_fn(|| late.try_recv().ok()).count();
        assert_eq!(count, QUEUE);
        drop(second);
        peer.send(&[3]);
        assert_eq!(&early.try_recv().unwrap()[..], [3]);
        peer.hang_up();
        assert!(peer.connect(false).is_none() && !peer.is_connected());
        drop(first);
    }
}
