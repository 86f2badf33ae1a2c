//! Determines as which member of which cluster a process starts.

use super::LaunchError;
use crate::config::Config;
use crate::initial_cluster::addresses::{are_same, join, unmatched};
use crate::initial_cluster::identity::{cluster_id, member_id};
use quorate_member::ClusterMember;
use quorate_member::net::{ClientTls, KeepAlive, Url, describe};
use quorate_seams::SharedClock;
use quorate_types::{ClusterId, MemberId};
use std::collections::BTreeMap;
use std::time::Duration;

/// The identity of the starting member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Bootstrap {
    pub(crate) cluster: ClusterId,
    pub(crate) member: MemberId,
    /// The members that form the cluster; empty if this member does not take part in that.
    pub(crate) peers: BTreeMap<MemberId, String>,
    /// Whether the data directory belongs to a member that has run before.
    pub(crate) known: bool,
}

impl Bootstrap {
    /// A member that has run before: the data directory determines its identity. Flags about the
    /// cluster matter only if it was stopped before there was one: it goes on forming the cluster
    /// that it began with, if they still describe that one.
    pub(crate) fn known(config: &Config, cluster: ClusterId, member: MemberId) -> Self {
        let described = own_urls(config).ok().map(|own| Self::initial_member(config, own));
        let begun =
            described.filter(|it| !config.existing && (it.cluster, it.member) == (cluster, member));
        let peers = begun.map(|it| it.peers).unwrap_or_default();
        Self { cluster, member, peers, known: true }
    }

    /// A member of a cluster that is being formed.
    pub(crate) async fn forming(config: &Config, clock: &SharedClock) -> Result<Self, LaunchError> {
        let own = own_urls(config)?;
        check_advertised(config, own, clock).await?;
        Ok(Self::initial_member(config, own))
    }

    /// The member at these URLs of the cluster that `--initial-cluster` describes.
    fn initial_member(config: &Config, own: &[Url]) -> Self {
        let id = |urls: &[Url]| member_id(urls, &config.token, None);
        let members = config.initial_cluster.iter();
        let peers: BTreeMap<_, _> = members.map(|(_, urls)| (id(urls), join(urls))).collect();
        let (cluster, member) = (cluster_id(peers.keys().copied()), id(own));
        Self { cluster, member, peers, known: false }
    }

    /// A member that was added to an existing cluster, from which it gets its identity.
    pub(crate) async fn joining(
        config: &Config,
        tls: Option<ClientTls>,
        clock: &SharedClock,
    ) -> Result<Self, LaunchError> {
        let own = own_urls(config)?;
        let limit = Duration::from_secs(5) + config.election;
        let keep_alive = KeepAlive { interval: limit, timeout: limit };
        let mut last = "--initial-cluster contains no other member".to_owned();
        for (name, urls) in config.initial_cluster.iter().filter(|(name, _)| *name != config.name) {
            match describe(urls, tls.clone(), keep_alive).await {
                Ok((cluster, members)) => {
                    return Self::among(config, own, (cluster, &members), clock).await;
                }
                Err(reason) => {
                    tracing::warn!(member = %name, %reason, "failed to fetch members from a peer");
                    last = format!("{name}={}: {reason}", join(urls));
                }
            }
        }
        Err(LaunchError::Cluster(format!("cannot fetch cluster info from peer urls: {last}")))
    }

    async fn among(
        config: &Config,
        own: &[Url],
        (cluster, members): (ClusterId, &[ClusterMember]),
        clock: &SharedClock,
    ) -> Result<Self, LaunchError> {
        if members.len() != config.initial_cluster.len() {
            return Err(LaunchError::Cluster(
                "error validating peerURLs: member count is unequal".to_owned(),
            ));
        }
        for member in members {
            let urls = Url::list(&member.addr).unwrap_or_default();
            if are_same(own, &urls, clock).await {
                return Ok(Self {
                    cluster,
                    member: member.id,
                    peers: BTreeMap::new(),
                    known: false,
                });
            }
        }
        let named = join(own);
        Err(LaunchError::Cluster(format!(
            "error validating peerURLs: the cluster has no member at {named}: add it first"
        )))
    }
}

fn own_urls(config: &Config) -> Result<&Vec<Url>, LaunchError> {
    let own = config.initial_cluster.iter().find(|(name, _)| *name == config.name);
    own.map(|(_, urls)| urls).ok_or_else(|| {
        LaunchError::Cluster(format!(
            "couldn't find local name {:?} in the initial cluster configuration",
            config.name
        ))
    })
}

/// Checks that both flags name the same addresses.
async fn check_advertised(
    config: &Config,
    own: &[Url],
    clock: &SharedClock,
) -> Result<(), LaunchError> {
    let advertised = join(&config.advertise_peer);
    let missing = async |from: &[Url], into: &[Url]| {
        let missing = unmatched(from, into, clock).await;
        if missing.is_empty() { None } else { Some(join(&missing)) }
    };
    if let Some(urls) = missing(own, &config.advertise_peer).await {
        return Err(LaunchError::Cluster(format!(
            "--initial-cluster has {}={urls} but missing from --initial-advertise-peer-urls={advertised}",
            config.name
        )));
    }
    if let Some(urls) = missing(&config.advertise_peer, own).await {
        return Err(LaunchError::Cluster(format!(
            "--initial-advertise-peer-urls has {urls} but missing from --initial-cluster={}={}",
            config.name,
            join(own)
        )));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::Command;
    use quorate_member::Role;
    use quorate_seams::SystemClock;

    fn config(text: &str) -> Config {
        let arguments = text.split_whitespace().map(str::to_owned);
        match Config::load(arguments, std::iter::empty()).unwrap() {
            Command::Serve(config) => *config,
            other => panic!("{other:?}"),
        }
    }

    const TWO: &str = "--name a --initial-cluster a=http://127.0.0.1:1,b=http://127.0.0.1:2";

    #[tokio::test]
    async fn initial_members_compute_the_same_ids() {
        let clock = SystemClock::shared();
        let forming = async |config: Config| Bootstrap::forming(&config, &clock).await.unwrap();
        let a = config(&format!("{TWO} --initial-advertise-peer-urls http://127.0.0.1:1"));
        let b = config(&format!("{TWO} --name b --initial-advertise-peer-urls http://127.0.0.1:2"));
        let (a, b) = (forming(a).await, forming(b).await);
        assert_eq!((a.cluster, &a.peers), (b.cluster, &b.peers));
        assert_ne!(a.member, b.member);
        let other = config(&format!(
            "{TWO} --initial-cluster-token x --initial-advertise-peer-urls http://127.0.0.1:1"
        ));
        assert_ne!(forming(other).await.cluster, a.cluster);
    }

    #[tokio::test]
    async fn a_restarted_member_bootstraps_only_its_original_cluster() {
        let same = config(&format!("{TWO} --initial-advertise-peer-urls http://127.0.0.1:1"));
        let begun = Bootstrap::forming(&same, &SystemClock::shared()).await.unwrap();
        let peers = |config: &Config, id| Bootstrap::known(config, begun.cluster, id).peers;
        assert_eq!(peers(&same, begun.member), begun.peers);
        assert!(peers(&same, MemberId(7)).is_empty(), "it was added under another id");
        for other in [
            "--initial-cluster-state existing",
            "--initial-cluster-token x",
            "--initial-cluster a=http://127.0.0.1:1",
            "--name c",
        ] {
            let changed = config(&format!("{TWO} {other}"));
            assert!(peers(&changed, begun.member).is_empty(), "{other}");
        }
    }

    #[tokio::test]
    async fn a_member_that_differs_from_initial_cluster_is_refused() {
        let clock = SystemClock::shared();
        let told = async |text: &str| {
            Bootstrap::forming(&config(text), &clock).await.unwrap_err().to_string()
        };
        let unnamed = told(&format!("{TWO} --name c")).await;
        assert!(unnamed.contains("couldn't find local name \"c\""), "{unnamed}");
        assert!(told(TWO).await.contains("but missing from --initial-advertise-peer-urls"));
    }

    #[tokio::test]
    async fn flags_may_mix_host_names_and_addresses() {
        let text = "--name a --initial-cluster a=http://localhost:1 \
                    --initial-advertise-peer-urls http://127.0.0.1:1";
        assert!(Bootstrap::forming(&config(text), &SystemClock::shared()).await.is_ok());
    }

    #[tokio::test]
    async fn a_joining_member_finds_itself_by_its_urls() {
        let clock = SystemClock::shared();
        let config = config(TWO);
        let own = own_urls(&config).unwrap();
        let member = |id, addr: &str| ClusterMember::new(MemberId(id), addr, Role::Learner);
        let members = [member(7, "http://127.0.0.1:2"), member(8, "http://127.0.0.1:1")];
        let cluster = (ClusterId(3), &members[..]);
        let found = Bootstrap::among(&config, own, cluster, &clock).await.unwrap();
        assert_eq!((found.cluster, found.member), (ClusterId(3), MemberId(8)));
        let cluster = (ClusterId(3), &members[..1]);
        let fewer = Bootstrap::among(&config, own, cluster, &clock).await.unwrap_err();
        assert!(fewer.to_string().contains("member count is unequal"));
    }
}
