//! The ports on which the machines of a cluster reach each other.

use crate::backend::Backend;
use quorate_pod_network::firewall::Port;
use quorate_seams::SharedClock;
use std::io::{self, ErrorKind};
use std::net::IpAddr;
use std::ops::RangeInclusive;
use std::time::Duration;
use tokio::net::TcpListener;

/// How many ports, from the default one on, the nodes on one address may take.
const BLOCK: u16 = 10;
/// How often and how long a node waits for its first port: it may just be closing its former socket.
const RETRIES: u32 = 4;
const RETRY: Duration = Duration::from_millis(50);

/// The ports on which other machines reach a node, and the range of node ports.
///
/// A port that is set here has to be free. If a default port is in use, as with several nodes on one address, a node
/// takes the first free one of the next nine, and then any.
///
/// ```
/// use quorate_agent::{Ports, backend::Backend};
/// let ports = Ports::default().kubelet(11_000).of_node(&Backend::WireGuard);
/// let ports: Vec<String> = ports.iter().map(ToString::to_string).collect();
/// assert_eq!(ports, ["11000/tcp", "51820/udp"]);
/// ```
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Ports {
    kubelet: Option<u16>,
    wireguard: Option<u16>,
    tls: Option<u16>,
    node_ports: Option<(u16, u16)>,
}

impl Ports {
    /// The default port of the kubelet API, as in Kubernetes.
    pub const KUBELET: u16 = 10_250;
    /// The default port of the network backend `tls`.
    pub const TLS: u16 = 10_270;
    /// The default port of the network backend `wireguard`, for UDP.
    pub const WIREGUARD: u16 = 51_820;

    /// Sets the port of the kubelet API, at which servers ask for logs, `exec` and `port-forward`.
    #[must_use]
    pub fn kubelet(self, port: u16) -> Self {
        Self { kubelet: Some(port), ..self }
    }

    /// Sets the port of the network backend: UDP for `wireguard`, and TCP for `tls`.
    #[must_use]
    pub fn backend(self, port: u16) -> Self {
        Self { wireguard: Some(port), tls: Some(port), ..self }
    }

    /// Sets the range from which Services get their node ports; 30000 to 32767 by default. It is a setting of the
    /// servers, and has to be the same on all of them. Services keep the node ports that they have.
    #[must_use]
    pub fn node_ports(self, range: RangeInclusive<u16>) -> Self {
        Self { node_ports: Some(range.into_inner()), ..self }
    }

    /// The range from which Services get their node ports.
    #[must_use]
    pub fn node_port_range(&self) -> RangeInclusive<u16> {
        self.node_ports.map_or(quorate_network::NODE_PORTS, |(first, last)| first..=last)
    }

    /// What other machines have to reach on a node with a network backend.
    #[must_use]
    pub fn of_node(&self, backend: &Backend) -> Vec<Port> {
        let wireguard = self.wireguard.unwrap_or(Self::WIREGUARD);
        let backends = backend.names().iter().filter_map(|name| {
            of_backend(name, if *name == "tls" { self.tls.unwrap_or(Self::TLS) } else { wireguard })
        });
        [of_kubelet(self.kubelet.unwrap_or(Self::KUBELET))].into_iter().chain(backends).collect()
    }

    /// What other machines have to reach on a server that others can join, whose API has this port.
    #[must_use]
    pub fn of_server(api: u16) -> Vec<Port> {
        let purposes = ["the API", "the API for pods", "the other servers"];
        (api..=u16::MAX).zip(purposes).map(|(port, purpose)| Port::tcp(port, purpose)).collect()
    }

    /// The ports of the node with this number in a process: those for TCP that are set are counted up.
    #[doc(hidden)]
    #[must_use]
    pub fn for_node(self, number: u8) -> Self {
        let next = |port: u16| if port == 0 { 0 } else { port.saturating_add(number.into()) };
        Self { kubelet: self.kubelet.map(next), tls: self.tls.map(next), ..self }
    }

    /// Opens the port of the kubelet API.
    #[doc(hidden)]
    pub async fn listen_as_kubelet(
        &self,
        address: IpAddr,
        clock: &SharedClock,
    ) -> io::Result<TcpListener> {
        listen(address, &candidates(self.kubelet, Self::KUBELET), "--kubelet-port", clock).await
    }

    pub(crate) async fn listen_for_tls(
        &self,
        address: IpAddr,
        clock: &SharedClock,
    ) -> io::Result<TcpListener> {
        listen(address, &candidates(self.tls, Self::TLS), "--backend-port", clock).await
    }

    pub(crate) fn for_wireguard(&self) -> Vec<u16> {
        candidates(self.wireguard, Self::WIREGUARD)
    }
}

pub(crate) fn of_kubelet(port: u16) -> Port {
    Port::tcp(port, "the kubelet API")
}

/// The port of a built-in backend that has one.
pub(crate) fn of_backend(name: &str, port: u16) -> Option<Port> {
    match name {
        "wireguard" => Some(Port::udp(port, "the network backend wireguard")),
        "tls" => Some(Port::tcp(port, "the network backend tls")),
        _ => None,
    }
}

/// The ports to try; 0 stands for any.
fn candidates(set: Option<u16>, default: u16) -> Vec<u16> {
    set.map_or_else(|| (default..default + BLOCK).chain([0]).collect(), |port| vec![port])
}

/// Listens on the first free one of these ports.
async fn listen(
    address: IpAddr,
    ports: &[u16],
    flag: &str,
    clock: &SharedClock,
) -> io::Result<TcpListener> {
    // No other machine reaches a loopback address, so it need not take a port that a program of this one may want.
    let ports = if address.is_loopback() && ports.contains(&0) { &[0][..] } else { ports };
    let first = ports.first().copied().unwrap_or(0);
    for (port, attempt) in (0..RETRIES).map(|_| first).chain(ports.iter().copied()).zip(0..) {
        match TcpListener::bind((address, port)).await {
            Err(error) if error.kind() == ErrorKind::AddrInUse => {}
            Ok(listener) if port != first => {
                let (usual, port) = (first, listener.local_addr()?.port());
                tracing::warn!(%address, usual, port, flag, "the usual port is in use, firewalls have to admit another one");
                return Ok(listener);
            }
            outcome => return outcome,
        }
        if attempt < RETRIES {
            clock.sleep(RETRY).await;
        }
    }
    let reason = format!(
        "port {first} is in use, choose another one with {flag} (mini-kube) or ports() (in a program)"
    );
    Err(io::Error::new(ErrorKind::AddrInUse, reason))
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_seams::Seams;
    use quorate_test_support::netns::{on_machine, run};

    #[test]
    fn nodes_on_one_address_take_consecutive_ports_and_a_chosen_port_has_to_be_free() {
        let test = async {
            run("ip address add 192.168.7.1/32 dev lo");
            let (address, clock) = (IpAddr::from([192, 168, 7, 1]), Seams::system().clock);
            let port = |listener: &TcpListener| listener.local_addr().unwrap().port();
            let (usual, chosen) = (Ports::default(), Ports::default().kubelet(10_250));
            let first = usual.listen_as_kubelet(address, &clock).await.unwrap();
            let second = usual.listen_as_kubelet(address, &clock).await.unwrap();
            let third = chosen.for_node(2).listen_as_kubelet(address, &clock).await.unwrap();
            let tls = usual.listen_for_tls(address, &clock).await.unwrap();
            assert_eq!([&first, &second, &third, &tls].map(port), [10_250, 10_251, 10_252, 10_270]);
            let refused = chosen.listen_as_kubelet(address, &clock).await.unwrap_err().to_string();
            assert!(refused.contains("10250") && refused.contains("--kubelet-port"), "{refused}");
            let local = usual.listen_as_kubelet([127, 0, 0, 1].into(), &clock).await.unwrap();
            assert_ne!(port(&local), 10_250);
        };
        on_machine(|| {
            tokio::runtime::Builder::new_current_thread()
                .enable_all()
                .build()
                .unwrap()
                .block_on(test);
        });
    }
}
