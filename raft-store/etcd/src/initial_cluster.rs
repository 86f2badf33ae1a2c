//! The members that form a cluster, as in etcd's flags, and the ids computed from them.

pub(crate) mod addresses;
pub(crate) mod identity;

use addresses::are_same;
use quorate_member::net::Url;
use quorate_member::{ClusterMember, Role};
use quorate_seams::SharedClock;
use quorate_types::{ClusterId, MemberId};
use std::collections::BTreeMap;

/// The members that form a cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct InitialCluster {
    /// The cluster's id, as etcd computes it.
    pub cluster: ClusterId,
    /// Its members, sorted by id.
    pub members: Vec<InitialMember>,
}

/// One of the members that form a cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct InitialMember {
    /// Its id, computed as in etcd from its URLs and the cluster token.
    pub id: MemberId,
    /// Its name.
    pub name: String,
    /// URLs at which other members reach it, sorted.
    pub peer_urls: Vec<String>,
}

/// Why the members cannot form a cluster.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("initial cluster: {entry:?} {reason}")]
pub struct InitialClusterError {
    /// The member concerned.
    pub entry: String,
    /// What is wrong with it, and what to do.
    pub reason: &'static str,
}

impl InitialCluster {
    /// Parses `name=url,…`, the format of `--initial-cluster`. A name that occurs again adds a URL.
    ///
    /// # Errors
    /// A member has no name or URL, an address has no port, or two members have the same address.
    pub fn parse(members: &str, token: &str) -> Result<Self, InitialClusterError> {
        let mut by_name: BTreeMap<&str, Vec<String>> = BTreeMap::new();
        let mut all = Vec::new();
        for entry in members.split(',').map(str::trim) {
            let refused = |reason| InitialClusterError { entry: entry.to_owned(), reason };
            let (name, url) = entry.split_once('=').ok_or(refused("is not NAME=URL"))?;
            let known = ["http://", "https://"].iter().any(|scheme| url.starts_with(scheme));
            let port = host(url).rsplit_once(':').and_then(|(_, port)| port.parse::<u16>().ok());
            if name.is_empty() || !known || port.is_none() {
                return Err(refused("is not NAME=http://HOST:PORT"));
            }
            let url = url.trim_end_matches('/').to_owned();
            if all.contains(&url) {
                return Err(refused("has a URL that another member already uses"));
            }
            all.push(url.clone());
            by_name.entry(name).or_default().push(url);
        }
        let mut members: Vec<_> =
            by_name.into_iter().map(|(name, urls)| InitialMember::new(name, urls, token)).collect();
        members.sort_by_key(|member| member.id);
        let cluster = identity::cluster_id(members.iter().map(|member| member.id));
        Ok(Self { cluster, members })
    }

    /// The member with this name.
    #[must_use]
    pub fn named(&self, name: &str) -> Option<&InitialMember> {
        self.members.iter().find(|member| member.name == name)
    }

    /// The members as voters.
    #[must_use]
    pub fn voters(&self) -> Vec<ClusterMember> {
        self.members.iter().map(InitialMember::voter).collect()
    }
}

impl InitialMember {
    fn new(name: &str, mut peer_urls: Vec<String>, token: &str) -> Self {
        peer_urls.sort();
        let id = identity::member_id(&peer_urls, token, None);
        Self { id, name: name.to_owned(), peer_urls }
    }

    /// Whether `urls`, separated by commas, are the URLs at which other members reach this one.
    /// Hosts may be given by name in one list and by address in the other.
    pub async fn is_at(&self, urls: &str, clock: &SharedClock) -> bool {
        let urls = urls.split(',').map(|url| url.trim().trim_end_matches('/').parse::<Url>());
        match (urls.collect::<Result<Vec<_>, _>>(), Url::list(&self.peer_urls.join(","))) {
            (Ok(urls), Ok(own)) => are_same(&urls, &own, clock).await,
            _ => false,
        }
    }

    fn voter(&self) -> ClusterMember {
        let addr = self.peer_urls.join(",");
        ClusterMember { name: self.name.clone(), ..ClusterMember::new(self.id, addr, Role::Voter) }
    }
}

/// The part of a URL between scheme and path.
fn host(url: &str) -> &str {
    let rest = url.split_once("://").map_or(url, |(_, rest)| rest);
    rest.split('/').next().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// As logged by etcd 3.4.23.
    #[test]
    fn ids_are_those_of_etcd() {
        let alone = InitialCluster::parse("default=http://localhost:2380", "etcd-cluster").unwrap();
        assert_eq!(format!("{:x}", alone.members[0].id.0), "8e9e05c52164694d");
        assert_eq!(format!("{:x}", alone.cluster.0), "cdf818194e3a8c32");
        assert_eq!(alone.voters()[0].addr, "http://localhost:2380");
    }

    #[test]
    fn a_repeated_name_adds_a_peer_url() {
        let text = "a=http://h:1,b=http://h:2,a=http://h:3/";
        let cluster = InitialCluster::parse(text, "t").unwrap();
        assert_eq!(cluster.members.len(), 2);
        assert_eq!(cluster.named("a").unwrap().peer_urls, ["http://h:1", "http://h:3"]);
        assert!(cluster.named("c").is_none());
    }

    #[test]
    fn malformed_members_are_refused() {
        for text in
            ["", "a", "a=", "=http://h:1", "a=h:1", "a=http://h", "a=http://h:1,b=http://h:1"]
        {
            assert!(InitialCluster::parse(text, "t").is_err(), "{text}");
        }
    }
}
