//! Arguments of `mini-kube server`.

use super::agent::{Node, read_token};
use super::backups::Backups;
use super::common::values;
use super::identity::check_name;
use super::{Common, Invalid};
use clap::builder::NonEmptyStringValueParser;
use clap::{ArgMatches, Args};
use quorate::client::JoinToken;
use quorate::types::name::check_dns_subdomain;
use quorate::types::{ContextError, ErrorContext};
use quorate_embedded::AdvertisedAddress;
use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::PathBuf;

/// The heading of the options for servers that are given all their peers.
const FIXED: &str = "Fixed peers, in place of a token";

#[derive(Debug, PartialEq, Eq, Args)]
pub(crate) struct Server {
    /// Join the cluster of these servers, separated by commas. With --peers it has no value, and
    /// follows 'mini-kube member add' or 'replace'.
    #[arg(long, value_name = "URL", num_args = 0..=1, default_missing_value = "true", value_parser = join)]
    pub(crate) join: Option<Join>,
    /// File with the token for --join: server-token in the data directory of a server.
    #[arg(long, value_name = "FILE")]
    token_file: Option<PathBuf>,
    /// The token itself, in place of --token-file.
    #[arg(long)]
    token: Option<String>,
    /// Found the cluster with the CA and the tokens from 'mini-kube generate-credentials'.
    #[arg(long, value_name = "FILE")]
    pub(crate) credentials_file: Option<PathBuf>,
    /// DNS name or address at which other machines reach this one (default: its address towards the
    /// servers of --join, or else the default gateway).
    #[arg(long, value_name = "HOST[:PORT]", value_parser = |text: &str| values::advertise(text).map(|_| text.to_owned()))]
    pub(crate) advertise: Option<String>,
    /// Address of this machine for its node (default: the advertised one, or that towards the other servers).
    #[arg(long, visible_alias = "node-ip", value_name = "ADDRESS", value_parser = values::node_address)]
    pub(crate) node_address: Option<IpAddr>,
    /// Name of this server and its node (default: the advertised DNS name, or else the host name). With
    /// --listen, and without --advertise or a token, the server has fixed peers.
    #[arg(long, value_parser = NonEmptyStringValueParser::new())]
    #[arg(visible_alias = "hostname-override", alias = "node-name")]
    pub(crate) name: Option<String>,
    /// Address of the API (default: port 6443 of all addresses; with fixed peers, of 127.0.0.1).
    #[arg(long, value_name = "ADDRESS[:PORT]", value_parser = values::listen)]
    listen: Option<(IpAddr, Option<u16>)>,
    /// Run no pods on this server, like one with fixed peers.
    #[arg(long)]
    pub(crate) disable_agent: bool,
    /// Peer addresses of all servers, the same list on each (default: only this server).
    #[arg(long, value_name = "NAME=ADDRESS:PORT,...", value_parser = peers, requires = "name", help_heading = FIXED)]
    pub(crate) peers: Option<BTreeMap<String, SocketAddr>>,
    /// CA certificate with which servers verify each other, in PEM format.
    #[arg(long, value_name = "FILE", requires_all = ["peer_cert", "peer_key"], help_heading = FIXED)]
    pub(crate) peer_ca: Option<PathBuf>,
    /// Certificate of this server for its peers; required beyond loopback addresses.
    #[arg(long, value_name = "FILE", requires_all = ["peer_ca", "peer_key"], help_heading = FIXED)]
    pub(crate) peer_cert: Option<PathBuf>,
    /// Private key of --peer-cert.
    #[arg(long, value_name = "FILE", requires_all = ["peer_ca", "peer_cert"], help_heading = FIXED)]
    pub(crate) peer_key: Option<PathBuf>,
    /// Allow traffic without TLS between servers: with --peer-cert or --advertise, while a running
    /// cluster turns TLS on.
    #[arg(long, help_heading = FIXED)]
    pub(crate) peer_plaintext: bool,
    #[command(flatten, next_help_heading = None)]
    pub(crate) node: Node,
    #[command(flatten)]
    pub(crate) common: Common,
    #[command(flatten, next_help_heading = "Backups")]
    pub(crate) backups: Backups,
}

/// The value of `--join`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Join {
    /// Whether the member was added by hand.
    Added(bool),
    /// The servers that admit it.
    Servers(Vec<String>),
}

impl Server {
    /// Whether servers join with a token, and have no list of peers.
    pub(crate) fn is_joinable(&self) -> bool {
        self.name.is_none()
            || self.advertise.is_some()
            || matches!(self.join, Some(Join::Servers(_)))
            || !self.has_fixed_peers()
    }

    /// Whether further options or the data directory say so. A name alone does not.
    fn has_fixed_peers(&self) -> bool {
        let has_served = self.has("member") && (self.has("join-token") || self.has("kubeconfig"));
        self.peers.is_some()
            || self.peer_ca.is_some()
            || self.peer_plaintext
            || self.join == Some(Join::Added(true))
            || !self.has("server.json") && (self.listen.is_some() || has_served)
    }

    fn has(&self, file: &str) -> bool {
        self.common.data_dir.join(file).exists()
    }

    /// Whether this is the first start, and the host name would become the server's name.
    pub(crate) fn wants_host_name(&self) -> bool {
        let is_named = |host: &str| {
            values::advertise(host).is_ok_and(|it| it.host().parse::<IpAddr>().is_err())
        };
        self.name.is_none()
            && !self.has("server.json")
            && !self.advertise.as_deref().is_some_and(is_named)
    }

    /// The address of the API.
    pub(crate) fn listen(&self) -> SocketAddr {
        let default = if self.is_joinable() { Ipv4Addr::UNSPECIFIED } else { Ipv4Addr::LOCALHOST };
        let (ip, port) = self.listen.unwrap_or((default.into(), None));
        let advertised =
            || Some(values::advertise(self.advertise.as_ref()?).ok()?.api_socket().port());
        (ip, port.or_else(advertised).unwrap_or(AdvertisedAddress::DEFAULT_PORT)).into()
    }

    pub(crate) fn name(&self) -> &str {
        self.name.as_deref().unwrap_or("this server")
    }

    pub(crate) fn token(&self) -> Result<JoinToken, ContextError> {
        let token = self.token.as_ref().ok_or("--join URL needs --token or --token-file")?;
        token.parse::<JoinToken>().context("--token")
    }

    pub(crate) fn peers(&self) -> BTreeMap<String, SocketAddr> {
        // Without other servers, any free port will do.
        let alone = || [(self.name().to_owned(), (Ipv4Addr::LOCALHOST, 0).into())].into();
        self.peers.clone().unwrap_or_else(alone)
    }

    /// A token belongs to one cluster, so a new server that has one was not meant to found another.
    pub(super) fn check_founding(&self, matches: &ArgMatches) -> Result<(), ContextError> {
        let joins = matches!(self.join, Some(Join::Servers(_)));
        let has_run = ["server.json", "member", "members"].iter().any(|file| self.has(file));
        if joins || has_run || !self.is_joinable() {
            return Ok(());
        }
        let mut token = self.token.clone();
        read_token(&mut token, self.token_file.as_deref(), true, matches)?;
        if token.is_some_and(|token| token.parse::<JoinToken>().is_ok()) {
            return Err("this server has the token of a cluster but no store, so it founds no cluster: add \
                        --join URL, restore a backup, or leave the token out to found a new cluster".into());
        }
        Ok(())
    }

    /// Whether a token was given that cannot be a cluster's, as for a first server of k3s.
    pub(crate) fn has_chosen_token(&self) -> bool {
        self.token.is_some() && self.token().is_err()
    }

    pub(super) fn resolve(&mut self, matches: &ArgMatches) -> Result<(), ContextError> {
        match &self.join {
            Some(Join::Servers(_)) => {
                let has_joined = self.has("server.json");
                read_token(&mut self.token, self.token_file.as_deref(), has_joined, matches)?;
                if !has_joined || self.token.is_some() {
                    self.token()?;
                }
            }
            Some(Join::Added(true)) if self.peers.is_none() && self.is_joinable() => {
                return Err("--join needs the URL of a server".into());
            }
            _ => {}
        }
        if self.credentials_file.is_some() && !self.is_joinable() {
            return Err(
                "--credentials-file is not for a server with fixed peers: add --advertise".into()
            );
        }
        if let Some(name) = &self.name
            && self.is_joinable()
        {
            if self.disable_agent {
                check_dns_subdomain(name).context("--name")?;
            } else {
                check_name(name)?;
            }
        }
        self.node.check()?;
        let peers = self.peers();
        if !peers.contains_key(self.name()) {
            return Err(format!("--peers must include this server, {}", self.name()).into());
        }
        let remote = peers.iter().find(|(_, address)| !address.ip().is_loopback());
        match remote.filter(|_| self.peer_ca.is_none() && !self.peer_plaintext) {
            Some((name, address)) => Err(format!(
                "--peers {name}={address} is not a loopback address: servers then need --peer-ca, \
                 --peer-cert and --peer-key to authenticate each other; with --join URL in place of \
                 --peers they need none"
            ).into()),
            None => self.common.check(),
        }
    }
}

fn join(text: &str) -> Result<Join, Invalid> {
    Ok(match text.to_ascii_lowercase().as_str() {
        "true" | "t" | "yes" | "y" | "on" | "1" => Join::Added(true),
        "false" | "f" | "no" | "n" | "off" | "0" => Join::Added(false),
        _ if text.starts_with("https://") => {
            Join::Servers(text.split(',').map(values::url).collect::<Result<_, _>>()?)
        }
        _ => return Err("expected a URL that starts with https://".into()),
    })
}

fn peers(text: &str) -> Result<BTreeMap<String, SocketAddr>, Invalid> {
    let mut peers = BTreeMap::new();
    for item in text.split(',') {
        let (name, address) = peer(item)?;
        if peers.insert(name.clone(), address).is_some_and(|other| other != address) {
            return Err(format!("{name} has two addresses").into());
        }
    }
    Ok(peers)
}

pub(super) fn peer(text: &str) -> Result<(String, SocketAddr), Invalid> {
    let (name, address) = text.trim().split_once('=').ok_or("expected NAME=ADDRESS:PORT")?;
    Ok((name.to_owned(), address.parse()?))
}
