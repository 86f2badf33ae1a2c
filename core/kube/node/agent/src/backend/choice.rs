//! The backends that a node is configured with.

use super::{HostGateway, NetworkBackend, WireGuard};
use crate::Ports;
use quorate_seams::Seams;
use std::io;
use std::mem::discriminant;
use std::str::FromStr;
use std::sync::Arc;

/// How packets travel between pods on different machines, if pods have network namespaces of their own. Two nodes
/// need a backend in common, or they cannot reach each other's pods.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub enum Backend {
    /// `host-gw`: plain routes via the nodes, which must be on one network.
    HostGateway,
    /// `wireguard`: encrypted by the kernel; needs its WireGuard module.
    WireGuard,
    /// `tls`: encrypted connections between the agents. Needs the feature `worker` of `quorate`.
    #[cfg(feature = "rcgen")]
    Tls,
    /// `auto`: encrypted, with WireGuard between machines that reach each other by it, and otherwise TLS between the agents.
    Auto,
    /// A backend that the application implements.
    Own(Arc<dyn NetworkBackend>),
    /// `adaptive`: plain routes between machines whose network passes them, and otherwise like [`Self::Auto`].
    #[default]
    Adaptive,
}

impl Backend {
    /// The backends that a node can use on these ports, in order of preference.
    #[doc(hidden)]
    pub fn with_ports(
        &self,
        seams: &Seams,
        ports: Ports,
    ) -> Result<Vec<Arc<dyn NetworkBackend>>, io::Error> {
        let wireguard = || -> Arc<dyn NetworkBackend> {
            Arc::new(WireGuard::new(seams.random.clone()).ports(ports))
        };
        Ok(match self {
            Self::HostGateway => vec![Arc::new(HostGateway) as Arc<dyn NetworkBackend>],
            Self::WireGuard => vec![wireguard()],
            #[cfg(feature = "rcgen")]
            Self::Tls => vec![tls(seams, ports)?],
            #[cfg(feature = "rcgen")]
            Self::Auto => vec![wireguard(), tls(seams, ports)?],
            #[cfg(not(feature = "rcgen"))]
            Self::Auto => vec![wireguard()],
            Self::Own(backend) => vec![Arc::clone(backend)],
            Self::Adaptive => {
                [Self::HostGateway.with_ports(seams, ports)?, Self::Auto.with_ports(seams, ports)?]
                    .concat()
            }
        })
    }

    /// The names of those among them that are built in, encrypt, and are always open.
    pub(crate) fn names(&self) -> &'static [&'static str] {
        match self {
            Self::HostGateway | Self::Own(_) | Self::Adaptive => &[],
            #[cfg(feature = "rcgen")]
            Self::Tls => &["tls"],
            Self::Auto if cfg!(feature = "rcgen") => &["wireguard", "tls"],
            Self::WireGuard | Self::Auto => &["wireguard"],
        }
    }
}

/// Connections between agents, with a self-signed certificate generated for this one.
#[cfg(feature = "rcgen")]
fn tls(seams: &Seams, ports: Ports) -> Result<Arc<dyn NetworkBackend>, io::Error> {
    let made = rcgen::generate_simple_self_signed(["quorate-agent".to_owned()]);
    let made = made.map_err(io::Error::other)?;
    let (certificate, key) = (made.cert.der().to_vec(), made.signing_key.serialize_der());
    Ok(Arc::new(super::Tls::new(certificate, key, seams.clock.clone()).ports(ports)))
}

/// Two backends of the application are equal only if they are the same value.
impl PartialEq for Backend {
    fn eq(&self, other: &Self) -> bool {
        match (self, other) {
            (Self::Own(one), Self::Own(other)) => Arc::ptr_eq(one, other),
            _ => discriminant(self) == discriminant(other),
        }
    }
}

impl Eq for Backend {}

/// Parses the names above, and `wireguard-native`, which is k3s' name for `wireguard`.
impl FromStr for Backend {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        Ok(match text.to_ascii_lowercase().as_str() {
            "host-gw" => Self::HostGateway,
            "wireguard" | "wireguard-native" => Self::WireGuard,
            #[cfg(feature = "rcgen")]
            "tls" => Self::Tls,
            "auto" => Self::Auto,
            "adaptive" => Self::Adaptive,
            _ => return Err("must be adaptive, host-gw, wireguard, tls or auto".to_owned()),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn backends_parse_from_their_flannel_and_k3s_names() {
        let names = |text: &str| {
            let backend: Backend = text.parse().unwrap();
            let all = backend.with_ports(&Seams::system(), Ports::default()).unwrap();
            all.iter().map(|backend| backend.name()).collect::<Vec<_>>()
        };
        assert_eq!(names("host-gw"), ["host-gw"]);
        assert_eq!(names("WireGuard-Native"), ["wireguard"]);
        #[cfg(feature = "rcgen")]
        assert_eq!((names("tls"), names("auto")), (vec!["tls"], vec!["wireguard", "tls"]));
        assert!("vxlan".parse::<Backend>().unwrap_err().contains("host-gw"));
    }
}
