//! Another node, with the queues of the connections to it.

use crate::PodAddresses;
use crate::backend::PeerNode;
use bytes::Bytes;
use quorate_seams::sync::Mutex;
use std::net::Ipv4Addr;
use tokio::sync::mpsc;

/// Number of packets that can wait for a connection. Further packets are dropped.
const QUEUE: usize = 512;
/// Maximum number of connections to one node. There are two when both sides connect at the same
/// time.
const CONNECTIONS: usize = 4;

/// Another node.
#[derive(Debug)]
pub(super) struct Peer {
    pub(super) node: PeerNode,
    /// The certificate that identifies the node, in DER format.
    pub(super) certificate: Vec<u8>,
    pub(super) port: u16,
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
    open: Vec<(u64, mpsc::Sender<Bytes>)>,
}

/// A registered connection. Dropping this removes it.
#[derive(Debug)]
pub(super) struct Connected<'p> {
    peer: &'p Peer,
    number: u64,
}

impl Drop for Connected<'_> {
    fn drop(&mut self) {
        self.peer.queues.lock().open.retain(|(number, _)| *number != self.number);
    }
}

impl Peer {
    pub(super) fn new(
        node: PeerNode,
        certificate: Vec<u8>,
        port: u16,
        sources: Vec<PodAddresses>,
    ) -> Self {
        Self { node, certificate, port, sources, queues: Mutex::default() }
    }

    /// Whether both describe the same node in the same state.
    pub(super) fn is_same(&self, other: &Self) -> bool {
        // The node includes the published text, and thereby the certificate and the port.
        (&self.node, &self.sources) == (&other.node, &other.sources)
    }

    pub(super) fn is_connected(&self) -> bool {
        !self.queues.lock().open.is_empty()
    }

    /// Registers a connection and returns the packets to send over it; `None` if there are too many
    /// or the node is no longer a peer.
    pub(super) fn connect(&self) -> Option<(Connected<'_>, mpsc::Receiver<Bytes>)> {
        let mut queues = self.queues.lock();
        if queues.over || queues.open.len() >= CONNECTIONS {
            return None;
        }
        let (sender, packets) = mpsc::channel(QUEUE);
        queues.count += 1;
        let number = queues.count;
        queues.open.push((number, sender));
        Some((Connected { peer: self, number }, packets))
    }

    /// Ends all connections.
    pub(super) fn hang_up(&self) {
        let mut queues = self.queues.lock();
        queues.over = true;
        queues.open.clear();
    }

    /// Sends a packet over the newest connection, if there is one.
    pub(super) fn send(&self, packet: &[u8]) {
        if let Some((_, queue)) = self.queues.lock().open.last() {
            // If the queue is full, the packet is dropped. As with any IP network, retransmission
            // is up to the sender.
            let _ = queue.try_send(Bytes::copy_from_slice(packet));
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
        Peer::new(node, vec![1], 7, vec![range(3), range(4)])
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
    fn a_queue_is_bounded_and_the_latest_connection_is_used() {
        let peer = peer();
        peer.send(&[1]);
        assert!(!peer.is_connected());
        let (first, mut early) = peer.connect().unwrap();
        let (second, mut late) = peer.connect().unwrap();
        (0..2 * QUEUE).for_each(|_| peer.send(&[2]));
        assert!(early.try_recv().is_err());
        let count = std::iter::from_fn(|| late.try_recv().ok()).count();
        assert_eq!(count, QUEUE);
        drop(second);
        peer.send(&[3]);
        assert_eq!(&early.try_recv().unwrap()[..], [3]);
        peer.hang_up();
        assert!(peer.connect().is_none() && !peer.is_connected());
        drop(first);
    }
}
