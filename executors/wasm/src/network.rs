//! The network access of guests: nothing, unless it is allowed explicitly.
//!
//! The engine checks every address here before a socket is bound, connected or used for sending,
//! and `outbound` before it sends an HTTP request. Host names in the settings are resolved at that
//! moment and by the machine's resolver, so that the names of the guest's pod have no influence.

use crate::names::{Resolver, Unresolved};
use ipnet::IpNet;
use quorate_seams::SharedClock;
use serde::{Deserialize, Serialize};
use std::net::{IpAddr, SocketAddr};
use std::str::FromStr;
use std::sync::Arc;
use wasmtime_wasi::WasiCtxBuilder;
use wasmtime_wasi::sockets::SocketAddrUse;

/// What guests may access over `wasi:sockets` and `wasi:http`. In addition, a task may always
/// listen on the ports that its pod declares.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Network {
    /// Where they may connect and send to. Host names are resolved by the machine's resolver.
    /// Guests with any outbound access may also look up all names that processes in their pod could
    /// resolve.
    pub outbound: Vec<Endpoint>,
    /// Whether they may listen on any port of this machine.
    pub inbound: bool,
}

/// A host and a port, such as `db.internal:5432`, `10.0.0.7:80` or `[::1]:80`. The host can be a
/// subnet, as in `10.0.0.0/8:80`, and the port can be `*` for all ports.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Endpoint {
    host: Host,
    port: Option<u16>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
enum Host {
    /// An address and the length of the prefix.
    Subnet(IpAddr, u32),
    Name(String),
}

impl FromStr for Endpoint {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let form = || {
            format!(
                "{text:?} is not of the form host:port, address:port, subnet/bits:port or host:*"
            )
        };
        let (host, port) = text.rsplit_once(':').ok_or_else(form)?;
        let port = if port == "*" { None } else { Some(port.parse().map_err(|_| form())?) };
        let bare = host.strip_prefix('[').and_then(|host| host.strip_suffix(']')).unwrap_or(host);
        let allowed = |c: char| c.is_ascii_alphanumeric() || matches!(c, '-' | '.' | '_');
        let host = match subnet(bare) {
            Some(net) => Host::Subnet(net.addr(), net.prefix_len().into()),
            None if !host.is_empty() && host.chars().all(allowed) => Host::Name(host.to_owned()),
            None => return Err(form()),
        };
        Ok(Self { host, port })
    }
}

/// Parses `address` or `address/bits`.
fn subnet(text: &str) -> Option<IpNet> {
    match text.split_once('/') {
        Some((address, bits)) => IpNet::new(address.parse().ok()?, bits.parse().ok()?).ok(),
        None => text.parse::<IpAddr>().ok().map(IpNet::from),
    }
}

impl Endpoint {
    async fn covers(&self, address: SocketAddr) -> bool {
        if self.port.is_some_and(|port| port != address.port()) {
            return false;
        }
        match &self.host {
            Host::Subnet(net, bits) => {
                let net = u8::try_from(*bits).ok().and_then(|bits| IpNet::new(*net, bits).ok());
                net.is_some_and(|net| net.contains(&address.ip()))
            }
            Host::Name(name) => {
                let found = tokio::net::lookup_host((name.as_str(), address.port())).await;
                found.is_ok_and(|mut found| found.any(|found| found.ip() == address.ip()))
            }
        }
    }
}

/// The network access of one task.
#[derive(Debug)]
pub(crate) struct NetworkAccess {
    pub(crate) network: Network,
    /// The addresses and ports that its pod declares.
    pub(crate) serves: Vec<SocketAddr>,
    /// How it resolves names.
    pub(crate) names: Resolver,
    pub(crate) clock: SharedClock,
}

impl NetworkAccess {
    /// Applies these rules to a guest.
    pub(crate) fn grant(self: &Arc<Self>, wasi: &mut WasiCtxBuilder) {
        let Network { outbound, inbound } = &self.network;
        let udp = *inbound || !outbound.is_empty();
        wasi.allow_tcp(udp || !self.serves.is_empty()).allow_udp(udp);
        let this = Arc::clone(self);
        wasi.socket_addr_check(move |address, wanted| {
            let this = Arc::clone(&this);
            Box::pin(async move { this.allows(address, wanted).await })
        });
    }

    /// Where to bind a socket for which a guest asks for this address. At a declared port, "any
    /// address" means the pod's, unless the guest may listen on the whole machine.
    pub(crate) fn local_address(&self, asked: SocketAddr) -> SocketAddr {
        if self.network.inbound || !asked.ip().is_unspecified() {
            return asked;
        }
        let fits =
            |own: &SocketAddr| own.port() == asked.port() && own.is_ipv4() == asked.is_ipv4();
        self.serves.iter().copied().find(fits).unwrap_or(asked)
    }

    async fn allows(&self, address: SocketAddr, wanted: SocketAddrUse) -> bool {
        let inbound = self.network.inbound;
        // A guest that only sends binds to a port that the system chooses.
        let of_the_system = address.port() == 0;
        match wanted {
            SocketAddrUse::TcpConnect | SocketAddrUse::UdpSend => self.reaches(address).await,
            SocketAddrUse::TcpListen => inbound || self.serves.contains(&address),
            SocketAddrUse::TcpBind => inbound || of_the_system || self.serves.contains(&address),
            // Permission was checked when the guest started to listen.
            SocketAddrUse::TcpAccept => true,
            SocketAddrUse::UdpBind => inbound || of_the_system,
            SocketAddrUse::UdpReceive => inbound || self.reaches(address).await,
        }
    }

    /// Resolves a host name like a process in the guest's pod.
    pub(crate) async fn look_up(&self, host: &str) -> Result<Vec<IpAddr>, Unresolved> {
        if self.network.outbound.is_empty() {
            return Err(Unresolved::Denied);
        }
        self.names.look_up(host).await
    }

    /// Whether a guest may connect to this address.
    pub(crate) async fn reaches(&self, address: SocketAddr) -> bool {
        for end in &self.network.outbound {
            if end.covers(address).await {
                return true;
            }
        }
        false
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_seams::Seams;
    use std::path::Path;

    fn reach(outbound: &[&str], inbound: bool, serves: &[&str]) -> NetworkAccess {
        let outbound = outbound.iter().map(|end| end.parse().unwrap()).collect();
        let seams = Seams::system();
        NetworkAccess {
            network: Network { outbound, inbound },
            serves: serves.iter().map(|address| address.parse().unwrap()).collect(),
            clock: seams.clock.clone(),
            names: Resolver::of(Path::new("/nowhere"), seams),
        }
    }

    #[tokio::test]
    async fn only_allowed_endpoints_are_reachable() {
        let named = ["10.0.0.7:80", "[::1]:*", "localhost:81", "10.1.0.0/16:80", "fd00::/8:*"];
        let some = reach(&named, false, &[]);
        for (address, allowed) in [
            ("10.0.0.7:80", true),
            ("10.0.0.7:81", false),
            ("10.0.0.8:80", false),
            ("10.1.255.8:80", true),
            ("10.2.0.1:80", false),
            ("[::1]:9", true),
            ("[fd12::1]:9", true),
            ("[fe80::1]:9", false),
            ("127.0.0.1:81", true),
            ("127.0.0.1:82", false),
        ] {
            let address = address.parse().unwrap();
            assert_eq!(some.allows(address, SocketAddrUse::TcpConnect).await, allowed, "{address}");
            assert_eq!(some.allows(address, SocketAddrUse::UdpSend).await, allowed, "{address}");
            assert!(!reach(&[], false, &[]).allows(address, SocketAddrUse::TcpConnect).await);
        }
        let all = reach(&["0.0.0.0/0:*"], false, &[]);
        assert!(all.reaches("8.8.8.8:53".parse().unwrap()).await);
    }

    #[tokio::test]
    async fn a_task_listens_where_it_serves() {
        let (mine, other) = ("127.10.1.2:80".parse().unwrap(), "127.10.1.2:81".parse().unwrap());
        let one = reach(&[], false, &["127.10.1.2:80"]);
        for wanted in [SocketAddrUse::TcpBind, SocketAddrUse::TcpListen] {
            assert!(one.allows(mine, wanted).await);
            assert!(!one.allows(other, wanted).await);
            assert!(reach(&[], true, &[]).allows(other, wanted).await);
        }
        assert!(!one.allows(mine, SocketAddrUse::TcpConnect).await);
    }

    #[test]
    fn an_endpoint_is_a_host_and_a_port() {
        for text in
            ["", "host", ":80", "host:port", "a b:80", "host:70000", "10.0.0.0/33:80", "a/8:1"]
        {
            assert!(text.parse::<Endpoint>().unwrap_err().contains("is not of the form"), "{text}");
        }
    }
}
