//! Store members with processes of their own: this process runs one of them, and reaches the others over the network.

use crate::Error;
use quorate_member::net::{KeepAlive, PlaintextFallback, TlsError, TlsOptions, Url, describe};
use quorate_member::{PeerSockets, REVISION_BUMP};
use quorate_types::{ClusterId, MemberId, fnv};
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

/// The time limit for asking a member which cluster it belongs to.
const DESCRIBE_TIMEOUT: Duration = Duration::from_secs(5);
/// The limit of replacements for members of one name.
const MAX_SUCCESSORS: u32 = 1000;

/// The members of a cluster by name, each in a process of its own.
///
/// Every process is given the same names and addresses, and its own name. A name identifies a member together with its
/// data directory: to use it with another directory, replace the member
/// (`Maintenance::replace_member`). A member that is started with a new address
/// of its own tells the others, which call it there from then on.
#[derive(Clone, Debug)]
pub struct Peers {
    pub(super) own: String,
    members: BTreeMap<String, SocketAddr>,
    tls: Option<TlsOptions>,
    /// Whether the program has allowed plain text.
    plaintext: bool,
    /// Whether the member joins an existing cluster.
    pub(super) joins: bool,
}

impl Peers {
    /// The members with their peer addresses, and the name of the one in this process.
    #[must_use]
    pub fn new(own: impl Into<String>, members: BTreeMap<String, SocketAddr>) -> Self {
        Self { own: own.into(), members, tls: None, plaintext: false, joins: false }
    }

    /// Members authenticate each other with certificates of the trusted authority. Without TLS, anybody who can reach
    /// one of the addresses can act as a member.
    #[must_use]
    pub fn tls(mut self, tls: TlsOptions) -> Self {
        self.tls = Some(tls);
        self
    }

    /// Allows traffic between members without TLS. Without [`Self::tls`], this only says that it is intended, and
    /// ends the warning about it.
    ///
    /// With [`Self::tls`], the member uses TLS where the other side has it, and plain text otherwise. To turn TLS on in
    /// a running cluster, restart one member after the other with both, and then again without this call.
    #[must_use]
    pub fn plaintext(mut self) -> Self {
        self.plaintext = true;
        self
    }

    /// Joins an existing cluster, to which this member was added with
    /// `Maintenance::add_member`. The cluster's id comes from the other members. Once
    /// the member has run, this only allows any number of members, which a cluster has while it grows or shrinks.
    #[must_use]
    pub fn join(mut self) -> Self {
        self.joins = true;
        self
    }

    /// Fails unless these members can form a new cluster. One that exists may have any number.
    pub(super) fn check_founders(&self) -> Result<(), Error> {
        if self.joins || matches!(self.members.len(), 1 | 3 | 5) {
            return Ok(());
        }
        let reason = "must be 1, 3 or 5 to form a cluster: join if it exists already".to_owned();
        Err(Error::Setting { field: "peers", reason })
    }

    /// Whether this member talks to members without TLS.
    pub(super) fn allows_plaintext(&self) -> bool {
        self.tls.is_none() || self.plaintext
    }

    /// An address beyond this machine, if traffic to it is neither encrypted nor meant to be plain.
    fn unprotected(&self) -> Option<SocketAddr> {
        let remote = self.members.values().find(|address| !address.ip().is_loopback());
        remote.copied().filter(|_| self.tls.is_none() && !self.plaintext)
    }

    pub(super) fn warn_of_plaintext(&self) {
        if let Some(address) = self.unprotected() {
            tracing::warn!(
                "members talk without TLS, so anybody who reaches {address} can read and change all data: use \
                 `advertise`, which issues certificates, or `Peers::tls`; call `Peers::plaintext` if this is intended"
            );
        }
    }

    /// The id of the first member with this name.
    pub(crate) fn id(name: &str) -> MemberId {
        // Zero is not a valid id.
        MemberId(fnv::hash64(name.bytes()).max(1))
    }

    /// The id of a member that has replaced another one with the same name. Each data directory gets an id of its own.
    pub(crate) fn successor(name: &str, number: u32) -> MemberId {
        match number {
            0 => Self::id(name),
            number => {
                MemberId(fnv::extend64(fnv::hash64(name.bytes()), number.to_le_bytes()).max(1))
            }
        }
    }

    /// The inverse of [`Self::successor`]; `None` if the id belongs to another name.
    pub(crate) fn number_of(name: &str, id: MemberId) -> Option<u32> {
        (0..MAX_SUCCESSORS).find(|number| Self::successor(name, *number) == id)
    }

    /// The id of a new cluster with these members. All of them compute the same one.
    pub(super) fn cluster(&self) -> ClusterId {
        let names: Vec<&str> = self.members.keys().map(String::as_str).collect();
        ClusterId(fnv::hash64(names.join(",").bytes()))
    }

    /// What precedes an address in its URL.
    pub(super) fn scheme(&self) -> &'static str {
        if self.tls.is_some() { "https://" } else { "" }
    }

    /// The URL of a peer address.
    pub(crate) fn url(&self, address: SocketAddr) -> String {
        format!("{}{address}", self.scheme())
    }

    /// The URLs of all members by id. `own` is this process's member, which may have replaced another one.
    pub(super) fn urls(&self, own: MemberId) -> BTreeMap<MemberId, String> {
        let id = |name: &String| if *name == self.own { own } else { Self::id(name) };
        self.members.iter().map(|(name, at)| (id(name), self.url(*at))).collect()
    }

    /// The id of a cluster with these members that is restored from a backup. It differs from the id of the original
    /// cluster, and from the one that a program with another [`REVISION_BUMP`] computes: the state of its member would
    /// differ.
    pub(super) fn restored(&self, backup: &[u8]) -> ClusterId {
        let id = fnv::extend64(self.cluster().0, backup);
        ClusterId(fnv::extend64(id, REVISION_BUMP.to_le_bytes()))
    }

    /// Asks the other members for the id of the cluster, and for the id that this member has in it.
    pub(super) async fn ask_cluster(&self) -> Result<(ClusterId, MemberId), Error> {
        let fault = |reason: String| Error::Setting { field: "peers", reason };
        let tls = self.tls.as_ref().map(TlsOptions::client).transpose();
        let tls = tls.map_err(|error| fault(error.to_string()))?;
        let mut last = "no other member is configured".to_owned();
        for (name, address) in self.members.iter().filter(|(name, _)| **name != self.own) {
            let scheme = if tls.is_some() { "https" } else { "http" };
            let url = format!("{scheme}://{address}").parse::<Url>();
            let url = url.map_err(|error| fault(error.to_string()))?;
            let keep_alive = KeepAlive { interval: DESCRIBE_TIMEOUT, timeout: DESCRIBE_TIMEOUT };
            match describe(&[url], tls.clone(), keep_alive).await {
                Ok((cluster, members)) => {
                    let own = |id: &MemberId| Self::number_of(&self.own, *id).is_some();
                    if let Some(id) = members.iter().map(|one| one.id).find(own) {
                        return Ok((cluster, id));
                    }
                    last = format!(
                        "member {name:?} does not know member {:?}: add it first",
                        self.own
                    );
                }
                Err(reason) => last = format!("member {name:?} does not respond: {reason}"),
            }
        }
        Err(fault(format!("cannot join a cluster: {last}")))
    }

    pub(super) fn address(&self) -> Result<SocketAddr, Error> {
        let reason = || format!("peers do not name {:?}, which is this process: add it", self.own);
        let found = self.members.get(&self.own).copied();
        found.ok_or_else(|| Error::Setting { field: "peers", reason: reason() })
    }

    pub(super) fn sockets(&self, own: SocketAddr) -> Result<Option<PeerSockets>, Error> {
        let Some(tls) = &self.tls else { return Ok(None) };
        let fault = |error: TlsError| Error::Setting { field: "peers", reason: error.to_string() };
        let listen = format!("https://{own}")
            .parse::<Url>()
            .map_err(|error| Error::Setting { field: "peers", reason: error.to_string() })?;
        let (server, client) = (tls.server().map_err(fault)?, tls.client().map_err(fault)?);
        let fallback = PlaintextFallback::new(self.plaintext);
        let (server, client) =
            (server.with_fallback(fallback.clone()), client.with_fallback(fallback));
        Ok(Some(PeerSockets::new(vec![listen], Some(server), Some(client))))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn plain_text_beyond_loopback_must_be_intended() {
        let at =
            |address: &str| Peers::new("a", [("a".to_owned(), address.parse().unwrap())].into());
        assert_eq!(at("10.0.0.1:2380").unprotected(), "10.0.0.1:2380".parse().ok());
        assert_eq!(at("10.0.0.1:2380").plaintext().unprotected(), None);
        assert_eq!(at("10.0.0.1:2380").tls(TlsOptions::default()).unprotected(), None);
        assert_eq!(at("127.0.0.1:2380").unprotected(), None);
    }

    #[test]
    fn all_members_derive_the_same_ids() {
        let address: SocketAddr = "10.0.0.1:2380".parse().unwrap();
        let members: BTreeMap<_, _> = ["a", "b", "c"].map(|name| (name.to_owned(), address)).into();
        let (a, b) = (Peers::new("a", members.clone()), Peers::new("b", members.clone()));
        assert_eq!(a.cluster(), b.cluster());
        assert_ne!(Peers::id("a"), Peers::id("b"));
        let next = Peers::successor("a", 2);
        assert_eq!((Peers::number_of("a", next), Peers::number_of("b", next)), (Some(2), None));
        let error = Peers::new("d", members).address().unwrap_err().to_string();
        assert!(error.contains("\"d\""), "{error}");
    }
}
