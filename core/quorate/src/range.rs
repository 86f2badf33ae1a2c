//! The loopback addresses of a cluster. They belong to it on this machine, even while it is stopped.
//!
//! `cluster.json` in the data directory and the machine's registry of ranges (see [`RangeRegistry`]) record which range
//! a cluster has. If another cluster has taken the range by the next start, this cluster moves to a new one: members
//! listen there, and addresses in the store are changed before anything runs that reads them. Agents restart the pods
//! that have addresses of the old range.
//!
//! Members with processes of their own agree on a range through the store. On each machine, one process of the cluster
//! claims the range; if it ends, another one takes over.

use crate::Error;
use futures::future::join_all;
use quorate_agent::PodAddresses;
use quorate_embedded::{Identity, Layout, Members};
use quorate_kinds::{Namespace, Node};
use quorate_network::{AgreedRange, ClusterRange, RangeClaim, RangeOwner, RangeRegistry, renumber};
use quorate_resources::{Kind, Objects, Selector};
use quorate_seams::{Clock, Seams, SharedClock, Task, spawn, spawn_blocking};
use quorate_store::SharedStore;
use quorate_types::{ObjectKey, Uid};
use std::path::PathBuf;
use std::time::Duration;

/// Pause before the next attempt to claim a range that another process has claimed.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// The cluster version from which on all members know private addresses. The first release does not start in a cluster
/// that has them.
const PRIVATE_SINCE: u8 = 4;
/// The reason why private addresses have to wait.
const SERVERS_TOO_OLD: &str = "a server does not respond or runs a release that supports loopback addresses only: upgrade \
                     all servers, then restart them";

/// The privileges that network namespaces for pods require.
const PRIVILEGES_MISSING: &str = "pod networks require root, or CAP_NET_ADMIN and CAP_SYS_ADMIN";

/// The source of a cluster's range.
#[derive(Debug)]
pub(crate) enum RangeSource {
    /// The range belongs to this process, and is released when it ends.
    Process,
    /// The range is recorded in a data directory with all members.
    Directory(Layout, Identity, RangeClaim),
    /// The members agree on a range. The file identifies the data directory of this process's member.
    Agreement(PathBuf),
}

impl RangeSource {
    /// Claims the range of a data directory. A new directory gets the id of a new cluster.
    pub(crate) async fn directory(
        layout: &Layout,
        members: u64,
        seams: &Seams,
    ) -> Result<(Self, Identity), Error> {
        let before = layout.read(seams, members)?;
        layout.check_not_in_use(&*seams.clock).await?;
        layout.prepare(seams)?;
        let wanted = before.as_ref().map(|identity| ClusterRange::new(identity.range()));
        let owner = RangeOwner { file: layout.file(), cluster: None };
        let claim = RangeRegistry::shared().claim(&seams.clock, &owner, wanted).await?;
        let range = claim.range();
        let identity = match before.clone() {
            Some(identity) => identity.moved_to(range.octet()),
            None => Identity::new(seams, members, range.octet()),
        };
        if let Some(old) = wanted.filter(|old| *old != range) {
            warn_of_move(&owner, old, range);
        }
        if before.as_ref() != Some(&identity) {
            layout.write(seams, &identity)?;
        }
        Ok((Self::Directory(layout.clone(), identity.clone(), claim), identity))
    }
}

/// The range of a cluster, which no other cluster can claim while this value exists.
#[derive(Debug)]
pub(crate) struct Range {
    range: ClusterRange,
    source: RangeSource,
    claim: Option<RangeClaim>,
    _keeper: Option<Task<()>>,
}

impl Range {
    /// The initial range; [`Range::settle`] makes it final.
    pub(crate) async fn of(source: RangeSource, store: &SharedStore) -> Result<Self, Error> {
        let claim = match &source {
            RangeSource::Directory(_, _, claim) => {
                return Ok(Self { range: claim.range(), source, claim: None, _keeper: None });
            }
            RangeSource::Process => RangeClaim::any()?,
            RangeSource::Agreement(_) => loop {
                let agreed = AgreedRange::read(store).await?;
                if let Some(range) = agreed.get().map(ClusterRange::loopback) {
                    return Ok(Self { range, source, claim: None, _keeper: None });
                }
                let claim = RangeClaim::any()?;
                if agreed.replace(store, claim.range()).await? {
                    break claim;
                }
            },
        };
        Ok(Self { range: claim.range(), source, claim: Some(claim), _keeper: None })
    }

    pub(crate) fn get(&self) -> ClusterRange {
        self.range
    }

    /// Registers the range on this machine. If the cluster had another one before, this changes the addresses in the
    /// store. It runs before anything in this process uses addresses.
    pub(crate) async fn settle(&mut self, objects: &Objects) -> Result<(), Error> {
        match &self.source {
            RangeSource::Process => Ok(()),
            RangeSource::Directory(layout, identity, _) => {
                // The store of a restored cluster still names the range of the original one.
                let noted = AgreedRange::read(objects.store()).await?;
                let restored = noted.get().filter(|range| range.loopback() != self.range);
                let former = identity.former_ranges().into_iter().map(ClusterRange::new);
                // Pods and Services may also have the private addresses that belong to a former range.
                let former = former.flat_map(|range| range.private().chain([range]));
                for former in former.chain(restored) {
                    renumber(objects, former, self.range).await?;
                }
                if restored.is_some() {
                    noted.note(objects.store(), self.range).await?;
                }
                let settled = identity.settled();
                if settled != *identity {
                    layout.write(objects.seams(), &settled)?;
                }
                // From now on, nodes of this cluster with processes of their own recognize the range as theirs.
                let owner = RangeOwner { file: layout.file(), cluster: Some(uid(objects).await?) };
                RangeRegistry::shared().enter(self.range, &owner);
                Ok(())
            }
            RangeSource::Agreement(file) => {
                let owner = RangeOwner { file: file.clone(), cluster: Some(uid(objects).await?) };
                self.share(objects, &owner).await
            }
        }
    }

    /// Registers the agreed range for this member. If it belongs to another cluster on this machine, the members agree
    /// on a new one.
    async fn share(&mut self, objects: &Objects, owner: &RangeOwner) -> Result<(), Error> {
        let (registry, store) = (RangeRegistry::shared(), objects.store());
        let clock = objects.seams().clock.clone();
        loop {
            let agreed = AgreedRange::read(store).await?;
            agreed.settle(objects).await?;
            let range = agreed.get().map_or(self.range, ClusterRange::loopback);
            if registry.other_owner(range, owner).is_none() {
                self.range = range;
                break;
            }
            let claim = registry.claim(&clock, owner, None).await?;
            let is_private = agreed.get().is_some_and(|range| !range.is_loopback());
            let private = claim.range().private().next().filter(|_| is_private);
            if agreed.replace(store, private.unwrap_or(claim.range())).await? {
                warn_of_move(owner, range, claim.range());
                self.claim = Some(claim);
            }
        }
        registry.enter(self.range, owner);
        if self.claim.as_ref().is_none_or(|claim| claim.range() != self.range) {
            self.claim = None;
            self._keeper = Some(spawn(keep(self.range, clock)));
        }
        Ok(())
    }
}

/// Whether pods get network namespaces of their own.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum PodNetworks {
    /// Pods share the network of their node.
    #[default]
    Never,
    /// If this machine allows it; otherwise no event is reported.
    IfPossible,
    /// Explicitly requested: events report if it is impossible.
    Always,
}

/// The parts of this process that use pod addresses, apart from the control plane.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum AddressUsers {
    Nodes,
    /// Only the service proxy.
    Services,
    /// Only parts of other processes, which check themselves what their machine allows.
    Others,
}

/// The addresses of pods and Services: private ones if pods have network namespaces of their own, and otherwise the
/// cluster's loopback addresses.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct PodRange {
    pub(crate) range: ClusterRange,
    /// Why pods share the network of their node although network namespaces were requested.
    pub(crate) refused: Option<String>,
}

impl PodRange {
    /// Chooses the range, and moves objects that have addresses of another one.
    pub(crate) async fn settle(
        objects: &Objects,
        loopback: ClusterRange,
        own: PodNetworks,
        users: AddressUsers,
        members: &Members,
    ) -> Result<Self, Error> {
        let agreed = AgreedRange::read(objects.store()).await?.get();
        let agreed = agreed.filter(|range| !range.is_loopback() && range.loopback() == loopback);
        let mut wanted = agreed.into_iter().chain(loopback.private());
        let mut found = match (own, users) {
            (PodNetworks::Never, _) => Ok(loopback),
            (_, AddressUsers::Nodes) => {
                let ranges: Vec<ClusterRange> = wanted.collect();
                let tried = spawn_blocking(move || possible(&ranges)).await;
                tried.unwrap_or_else(|| Err("the check panicked, see the log".to_owned()))
            }
            (PodNetworks::IfPossible, AddressUsers::Services) if agreed.is_none() => Ok(loopback),
            (PodNetworks::IfPossible, AddressUsers::Others) if agreed.is_none() => {
                let reason_for_loopback = reason_for_loopback(objects).await?;
                reason_for_loopback
                    .map_or_else(|| wanted.next().ok_or_else(String::new), |it| Err(it.to_owned()))
            }
            _ => wanted.next().ok_or_else(String::new),
        };
        let begins = agreed.is_none() && found.as_ref().is_ok_and(|range| !range.is_loopback());
        if begins && !all_support_private(members, &*objects.seams().clock).await {
            found = Err(SERVERS_TOO_OLD.to_owned());
        }
        let (range, refused) = found.map_or_else(|it| (loopback, Some(it)), |range| (range, None));
        match &refused {
            Some(reason) if own == PodNetworks::Always => {
                tracing::warn!(reason, "pods do not get networks of their own");
            }
            Some(reason) => tracing::info!(reason, "pods share the network of their nodes"),
            None => {}
        }
        AgreedRange::settle_on(objects, range).await?;
        Ok(Self { range, refused })
    }
}

/// Whether every member of the cluster knows private addresses.
async fn all_support_private(members: &Members, clock: &dyn Clock) -> bool {
    let asked = members.values().map(|member| member.all_read(PRIVATE_SINCE, clock));
    join_all(asked).await.into_iter().all(|knows| knows)
}

/// Why a cluster without nodes in this process keeps loopback addresses, unless private ones were explicitly requested.
async fn reason_for_loopback(objects: &Objects) -> Result<Option<&'static str>, Error> {
    // Nodes on this machine probably have the same privileges.
    if !PodAddresses::may_have_networks() {
        return Ok(Some(PRIVILEGES_MISSING));
    }
    let nodes = objects.list(&Node::group_kind(), None, &Selector::default()).await?;
    Ok((!nodes.items.is_empty()).then_some("nodes with loopback addresses have already joined"))
}

/// The first range for which this machine allows network namespaces, or the reason why it allows none.
fn possible(ranges: &[ClusterRange]) -> Result<ClusterRange, String> {
    if !PodAddresses::may_have_networks() {
        return Err(PRIVILEGES_MISSING.to_owned());
    }
    let mut refused = String::new();
    for range in ranges {
        let pods = PodAddresses::new(range.node_subnet(0), 24);
        match pods.and_then(|pods| pods.try_networks()) {
            Ok(()) => return Ok(*range),
            Err(reason) => refused = reason,
        }
    }
    Err(refused)
}

/// The id by which all data directories of one cluster are recognized.
async fn uid(objects: &Objects) -> Result<Uid, Error> {
    let namespace = objects.get(&Namespace::group_kind(), &ObjectKey::cluster("default")).await?;
    Ok(namespace.metadata.uid.unwrap_or_else(|| Uid::from_stored("default")))
}

fn warn_of_move(owner: &RangeOwner, old: ClusterRange, new: ClusterRange) {
    tracing::warn!(data_dir = %owner.data_dir().display(), %old, %new,
        "another cluster on this machine uses this cluster's addresses: Services, nodes and pods get new ones, and pods are restarted");
}

/// Claims a range as soon as no other process has done so, and holds it for as long as this is polled.
async fn keep(range: ClusterRange, clock: SharedClock) {
    let _claim = loop {
        match RangeClaim::hold(range) {
            Ok(claim) => break claim,
            Err(_) => clock.sleep(RETRY_INTERVAL).await,
        }
    };
    std::future::pending::<()>().await;
}

#[cfg(test)]
mod tests {
    use super::*;
    use async_trait::async_trait;
    use quorate_embedded::{Error, RunningMember};
    use quorate_store::MemoryStore;
    use quorate_types::MemberId;
    use std::sync::Arc;

    /// A member of a cluster with this version.
    #[derive(Debug)]
    struct Member(u8, SharedStore);

    #[async_trait]
    impl RunningMember for Member {
        fn store(&self) -> SharedStore {
            self.1.clone()
        }

        async fn ready(&self, _: Duration) -> Result<(), Error> {
            Ok(())
        }

        async fn all_read(&self, version: u8, _: &dyn Clock) -> bool {
            version <= self.0
        }

        async fn shut_down(&self) -> Result<(), Error> {
            Ok(())
        }

        async fn kill(&self) {}
    }

    #[tokio::test]
    async fn private_addresses_are_agreed_once_every_member_knows_them() {
        let seams = Seams::system();
        let store: SharedStore = MemoryStore::new(seams.clock.clone());
        let objects = Objects::new(store.clone(), Arc::new(quorate_kinds::registry()), seams);
        let loopback = ClusterRange::new(20);
        let settle = async |version| {
            let member: Arc<dyn RunningMember> = Arc::new(Member(version, store.clone()));
            let members = Members::from([(MemberId(1), member)]);
            let (own, users) = (PodNetworks::Always, AddressUsers::Others);
            PodRange::settle(&objects, loopback, own, users, &members).await.unwrap()
        };
        let before = settle(3).await;
        assert_eq!((before.range, before.refused.as_deref()), (loopback, Some(SERVERS_TOO_OLD)));
        assert_eq!(AgreedRange::read(&store).await.unwrap().get(), None);
        let after = settle(4).await;
        assert!(!after.range.is_loopback() && after.refused.is_none(), "{after:?}");
        assert_eq!(AgreedRange::read(&store).await.unwrap().get(), Some(after.range));
    }
}
