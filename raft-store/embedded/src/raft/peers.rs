//! Store members with processes of their own: this process runs one of them, and reaches the others over the network.

use crate::Error;
use quorate_member::net::{KeepAlive, TlsError, TlsOptions, Url, describe};
use quorate_member::{PeerSockets, REVISION_BUMP};
use quorate_types::{ClusterId, MemberId};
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
    /// Whether the member joins an existing cluster.
    pub(super) joins: bool,
}

impl Peers {
    /// The members with their peer addresses, and the name of the one in this process.
    #[must_use]
    pub fn new(own: impl Into<String>, members: BTreeMap<String, SocketAddr>) -> Self {
        Self { own: own.into(), members, tls: None, joins: false }
    }

    /// Members authenticate each other with certificates of the trusted authority. Without TLS, anybody who can reach
    /// one of the addresses can act as a member.
    #[must_use]
    pub fn tls(mut self, tls: TlsOptions) -> Self {
        self.tls = Some(tls);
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

    /// The number of members that form a cluster. One that joins forms none.
    #[doc(hidden)]
    pub fn count(&self) -> usize {
        if self.joins { 1 } else { self.members.len() }
    }

    /// The id of the first member with this name.
    pub(crate) fn id(name: &str) -> MemberId {
        // Zero is not a valid id.
        MemberId(hash(name).max(1))
    }

    /// The id of a member that has replaced another one with the same name. Each data directory gets an id of its own.
    pub(crate) fn successor(name: &str, number: u32) -> MemberId {
        match number {
            0 => Self::id(name),
            number => MemberId(hash_on(hash(name), &number.to_le_bytes()).max(1)),
        }
    }

    /// The inverse of [`Self::successor`]; `None` if the id belongs to another name.
    pub(crate) fn number_of(name: &str, id: MemberId) -> Option<u32> {
        (0..MAX_SUCCESSORS).find(|number| Self::successor(name, *number) == id)
    }

    /// The id of a new cluster with these members. All of them compute the same one.
    pub(super) fn cluster(&self) -> ClusterId {
        let names: Vec<&str> = self.members.keys().map(String::as_str).collect();
        ClusterId(hash(&names.join(",")))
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
        let id = hash_on(self.cluster().0, backup);
        ClusterId(hash_on(id, &REVISION_BUMP.to_le_bytes()))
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
            match describe(
                &[url],
                tls.clone(),
                KeepAlive { interval: DESCRIBE_TIMEOUT, timeout: DESCRIBE_TIMEOUT },
            )
            .await
            {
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
        Ok(Some(PeerSockets::new(vec![listen], Some(server), Some(client))))
    }
}

/// FNV-1a, because it gives the same number on every machine.
fn hash(text: &str) -> u64 {
    hash_on(0xcbf2_9ce4_8422_2325, text.as_bytes())
}

fn hash_on(before: u64, bytes: &[u8]) -> u64 {
    bytes.iter().fold(before, |hash, byte| (hash ^ u64::from(*byte)).wrapping_mul(0x0100_0000_01b3))
}

#[cfg(test)]
mod tests {
    use super::*;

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
