//! Arguments of `mini-kube server`.

use super::{Common, Invalid};
use clap::Args;
use clap::builder::NonEmptyStringValueParser;
use std::collections::BTreeMap;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::PathBuf;

#[derive(Debug, PartialEq, Eq, Args)]
pub(crate) struct Server {
    /// Name of this server, as in --peers.
    #[arg(long, value_parser = NonEmptyStringValueParser::new())]
    pub(crate) name: String,
    /// Address of the API.
    #[arg(long, value_name = "ADDRESS:PORT", default_value = "127.0.0.1:6443")]
    pub(crate) listen: SocketAddr,
    /// Peer addresses of all servers, the same list on each (default: only this server).
    #[arg(long, value_name = "NAME=ADDRESS:PORT,...", value_parser = peers)]
    peers: Option<BTreeMap<String, SocketAddr>>,
    /// CA certificate with which servers verify each other, in PEM format.
    #[arg(long, value_name = "FILE", requires_all = ["peer_cert", "peer_key"])]
    pub(crate) peer_ca: Option<PathBuf>,
    /// Certificate of this server for its peers; required beyond loopback addresses.
    #[arg(long, value_name = "FILE", requires_all = ["peer_ca", "peer_key"])]
    pub(crate) peer_cert: Option<PathBuf>,
    /// Private key of --peer-cert.
    #[arg(long, value_name = "FILE", requires_all = ["peer_ca", "peer_cert"])]
    pub(crate) peer_key: Option<PathBuf>,
    /// Join an existing cluster, after 'mini-kube member add' or 'replace'.
    #[arg(long)]
    pub(crate) join: bool,
    #[command(flatten)]
    pub(crate) common: Common,
}

impl Server {
    pub(crate) fn peers(&self) -> BTreeMap<String, SocketAddr> {
        // Without other servers, any free port will do.
        let alone = || [(self.name.clone(), (Ipv4Addr::LOCALHOST, 0).into())].into();
        self.peers.clone().unwrap_or_else(alone)
    }

    pub(super) fn check(&self) -> Result<(), String> {
        let peers = self.peers();
        if !peers.contains_key(&self.name) {
            return Err(format!("--peers must include this server, {}", self.name));
        }
        let remote = peers.iter().find(|(_, address)| !address.ip().is_loopback());
        match remote.filter(|_| self.peer_ca.is_none()) {
            Some((name, address)) => Err(format!(
                "--peers {name}={address} is not a loopback address: servers then need --peer-ca, \
                 --peer-cert and --peer-key to authenticate each other"
            )),
            None => self.common.check(),
        }
    }
}

fn peers(text: &str) -> Result<BTreeMap<String, SocketAddr>, Invalid> {
    text.split(',').map(peer).collect()
}

pub(super) fn peer(text: &str) -> Result<(String, SocketAddr), Invalid> {
    let (name, address) = text.split_once('=').ok_or("expected NAME=ADDRESS:PORT")?;
    Ok((name.to_owned(), address.parse()?))
}
