//! Connections from a machine's proxies to pods, under NetworkPolicies.
//!
//! A pod whose ingress is restricted admits no other machine, except from the gateway address of a node. Proxies
//! connect from there, after they have checked the policies for their client.

use crate::policy::PolicyTable;
use crate::proxy::activator::Activator;
use crate::table::Protocol;
use quorate_pod_network::PodNetwork;
use quorate_seams::sync::Mutex;
use quorate_seams::{Monotonic, SharedClock, timeout};
use std::collections::BTreeSet;
use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;
use tokio::net::{TcpSocket, TcpStream, UdpSocket};
use tokio::sync::watch;

/// How long the addresses of the machine are used before they are read again.
const ADDRESSES_TTL: Duration = Duration::from_secs(1);
/// How long the last pod that could take a connection has. That is time for three lost packets, or to set up a relay.
const LAST_POD_TIMEOUT: Duration = Duration::from_secs(12);

type Addresses = Arc<BTreeSet<Ipv4Addr>>;

/// Connects to pods on behalf of clients.
#[derive(Debug)]
pub struct Dialer {
    clock: SharedClock,
    pub(crate) policies: watch::Sender<Arc<PolicyTable>>,
    /// The addresses of this machine, and until when they count.
    machine: Mutex<Option<(Addresses, Monotonic)>>,
    activator: Arc<Activator>,
}

impl Dialer {
    /// One that knows no policies yet.
    #[must_use]
    pub fn new(clock: SharedClock) -> Self {
        let activator = Arc::new(Activator::new(Arc::clone(&clock)));
        Self { clock, policies: watch::Sender::default(), machine: Mutex::default(), activator }
    }

    /// Where connections wait for pods that are scaled to zero.
    #[must_use]
    pub fn activator(&self) -> &Arc<Activator> {
        &self.activator
    }

    /// Replaces the policies.
    pub fn set_policies(&self, policies: &Arc<PolicyTable>) {
        *self.machine.lock() = None;
        self.policies.send_replace(Arc::clone(policies));
    }

    pub(crate) fn policies(&self) -> Arc<PolicyTable> {
        Arc::clone(&self.policies.borrow())
    }

    pub(crate) fn machine(&self) -> Addresses {
        let (now, mut known) = (self.clock.now(), self.machine.lock());
        known.take_if(|(_, until)| *until <= now);
        let read = || Arc::new(PodNetwork::machine_addresses().unwrap_or_default());
        Arc::clone(&known.get_or_insert_with(|| (read(), now + ADDRESSES_TTL)).0)
    }

    /// Whether the policies let a client of this machine's proxy connect to an endpoint.
    pub(crate) fn allows(
        &self,
        client: IpAddr,
        endpoint: SocketAddr,
        protocol: Protocol,
        is_api: bool,
    ) -> bool {
        let policies = self.policies();
        if policies.is_unknown_endpoint(endpoint.ip(), || self.machine()) {
            return false;
        }
        let allows = |port| {
            policies.allows_on(&self.machine(), client, (endpoint.ip(), port).into(), protocol)
        };
        // Pods reach a server on the port after its API's, of which policies for Kubernetes know nothing.
        let port = endpoint.port();
        let is_server = is_api && !policies.is_pod(endpoint.ip());
        policies.is_empty()
            || allows(port)
            || (is_server && [port.saturating_sub(1), 443, 6443].into_iter().any(allows))
    }

    /// The address from which to connect to a pod, if it admits no other.
    fn source(&self, pod: SocketAddr) -> Option<SocketAddr> {
        let policies = self.policies();
        let IpAddr::V4(pod) = pod.ip() else { return None };
        let gateway =
            policies.is_isolated(pod).then(|| policies.source(&self.machine(), pod))??;
        Some((gateway, 0).into())
    }

    /// Connects to a pod. It is for the caller to decide whether its client may.
    ///
    /// # Errors
    /// The pod does not accept the connection.
    pub async fn connect(&self, pod: SocketAddr) -> io::Result<TcpStream> {
        if self.policies().is_unknown_endpoint(pod.ip(), || self.machine()) {
            return Err(io::Error::other("the pod's network policies are not known yet"));
        }
        let Some(source) = self.source(pod) else { return TcpStream::connect(pod).await };
        let socket = TcpSocket::new_v4()?;
        socket.bind(source)?;
        socket.connect(pod).await
    }

    /// As [`Self::connect`], but gives up after `limit` if there is another pod to try. The last one has longer: it
    /// may be far away, or behind a link that loses packets.
    ///
    /// # Errors
    /// The pod does not accept the connection in time.
    pub async fn connect_within(
        &self,
        pod: SocketAddr,
        limit: Duration,
        has_others: &(dyn Fn() -> bool + Sync),
    ) -> io::Result<TcpStream> {
        let (mut attempt, end) = (pin!(self.connect(pod)), self.clock.now() + LAST_POD_TIMEOUT);
        let mut wait = limit;
        loop {
            if let Some(outcome) = timeout(&*self.clock, wait, attempt.as_mut()).await {
                return outcome;
            }
            if has_others() || self.clock.now() >= end {
                return Err(io::ErrorKind::TimedOut.into());
            }
            wait = LAST_POD_TIMEOUT / 12;
        }
    }

    /// Connects a socket for datagrams to a pod.
    pub(crate) async fn connect_udp(&self, pod: SocketAddr) -> io::Result<UdpSocket> {
        let any: IpAddr = match pod.is_ipv4() {
            true => Ipv4Addr::UNSPECIFIED.into(),
            false => Ipv6Addr::UNSPECIFIED.into(),
        };
        let socket = UdpSocket::bind(self.source(pod).unwrap_or((any, 0).into())).await?;
        socket.connect(pod).await?;
        Ok(socket)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::poll;
    use quorate_seams::ManualClock;

    #[tokio::test]
    async fn the_last_pod_is_reached_although_the_first_packet_is_lost() {
        let socket = TcpSocket::new_v4().unwrap();
        socket.bind((Ipv4Addr::LOCALHOST, 0).into()).unwrap();
        let (pod, listener) = (socket.local_addr().unwrap(), socket.listen(0).unwrap());
        // While the listener's queue is full, the kernel drops SYNs.
        let _queued = TcpStream::connect(pod).await.unwrap();
        let (clock, limit) = (ManualClock::new(), Duration::from_secs(1));
        let dialer = Dialer::new(clock.clone());
        let mut among_others = pin!(dialer.connect_within(pod, limit, &|| true));
        let mut last = pin!(dialer.connect_within(pod, limit, &|| false));
        assert!(poll!(&mut among_others).is_pending() && poll!(&mut last).is_pending());
        clock.advance(3 * limit);
        assert_eq!(among_others.await.unwrap_err().kind(), io::ErrorKind::TimedOut);
        assert!(poll!(&mut last).is_pending());
        listener.accept().await.unwrap();
        last.await.unwrap();
    }
}
