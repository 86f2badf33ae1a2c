//! The loopback addresses of a cluster. They belong to it on this machine, even while it is stopped.
//!
//! The data directory and the machine's [`RangeRegistry`] record which range a cluster has. If another cluster has
//! taken the range by the next start, this cluster moves to a new one, and addresses in the store are changed before
//! anything runs that reads them. Agents restart the pods that have addresses of the old range.
//!
//! Members with processes of their own agree on a range through the store. On each machine, one process of the cluster
//! claims the range; if it ends, another one takes over.

use crate::machine::is_local;
use crate::objects::{gateway, internal_ip, pod_subnet};
use crate::{AgreedRange, ClusterRange, RangeClaim, RangeOwner, RangeRegistry, renumber};
use quorate_kinds::{Namespace, Node};
use quorate_resources::{Error, Kind, Object, Objects, Selector};
use quorate_seams::{SharedClock, Task, spawn};
use quorate_store::SharedStore;
use quorate_types::{ObjectKey, Uid};
use std::path::PathBuf;
use std::time::Duration;

/// Pause before the next attempt to claim a range that another process has claimed.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// The range of a cluster, which no other cluster can claim while this value exists.
#[derive(Debug)]
pub struct HeldRange {
    range: ClusterRange,
    claim: Option<RangeClaim>,
    _keeper: Option<Task<()>>,
}

impl From<RangeClaim> for HeldRange {
    fn from(claim: RangeClaim) -> Self {
        Self { range: claim.range(), claim: Some(claim), _keeper: None }
    }
}

impl HeldRange {
    /// Claims a range for the data directory that `file` identifies: the wanted one, unless another cluster has it.
    pub async fn claim(
        clock: &SharedClock,
        file: PathBuf,
        wanted: Option<ClusterRange>,
    ) -> Result<Self, crate::Error> {
        let owner = RangeOwner { file, cluster: None };
        let claim = RangeRegistry::shared().claim(clock, &owner, wanted).await?;
        if let Some(old) = wanted.filter(|old| *old != claim.range()) {
            warn_of_move(&owner, old, claim.range());
        }
        Ok(claim.into())
    }

    /// The range on which the members have agreed. If there is none yet, they agree on the one that the cluster had
    /// in a single process, or on any. [`Self::share`] makes it final.
    pub async fn agreed<E>(store: &SharedStore, former: Option<ClusterRange>) -> Result<Self, E>
    where
        E: From<crate::Error> + From<quorate_store::Error>,
    {
        loop {
            let agreed = AgreedRange::read(store).await?;
            if let Some(range) = agreed.get().map(ClusterRange::loopback) {
                return Ok(Self { range, claim: None, _keeper: None });
            }
            let held = match former {
                Some(range) => Self { range, claim: None, _keeper: None },
                None => RangeClaim::any()?.into(),
            };
            if agreed.replace(store, held.range).await? {
                return Ok(held);
            }
        }
    }

    /// The range.
    #[must_use]
    pub fn get(&self) -> ClusterRange {
        self.range
    }

    /// Changes addresses of former ranges in the store of a cluster in one process, and registers the range for the
    /// directory that `file` identifies.
    pub async fn settle(
        &self,
        objects: &Objects,
        former: &[u8],
        file: PathBuf,
    ) -> Result<(), Error> {
        // The store of a restored cluster still names the range of the original one.
        let noted = AgreedRange::read(objects.store()).await?;
        let restored = noted.get().filter(|range| range.loopback() != self.range);
        let former = former.iter().copied().map(ClusterRange::new);
        // Pods and Services may also have the private addresses that belong to a former range.
        let former: Vec<_> = former.flat_map(|range| range.private().chain([range])).collect();
        for former in former.into_iter().chain(restored) {
            renumber(objects, former, self.range).await?;
        }
        if restored.is_some() {
            noted.note(objects.store(), self.range).await?;
        }
        // From now on, nodes of this cluster with processes of their own recognize the range as theirs.
        let owner = RangeOwner { file, cluster: Some(uid(objects).await?) };
        RangeRegistry::shared().enter(self.range, &owner);
        Ok(())
    }

    /// Registers the agreed range for this member. If it belongs to another cluster on this machine, the members agree
    /// on a new one, unless that would restart the pods of other machines: then the other cluster has to move.
    pub async fn share<E>(&mut self, objects: &Objects, file: PathBuf) -> Result<(), E>
    where
        E: From<crate::Error> + From<quorate_store::Error> + From<Error>,
    {
        let owner = &RangeOwner { file, cluster: Some(uid(objects).await?) };
        let (registry, store) = (RangeRegistry::shared(), objects.store());
        let clock = objects.seams().clock.clone();
        loop {
            let agreed = AgreedRange::read(store).await?;
            agreed.settle(objects).await?;
            let range = agreed.get().map_or(self.range, ClusterRange::loopback);
            let Some(other) = registry.other_owner(range, owner) else {
                self.range = range;
                break;
            };
            if has_other_machines(objects).await? {
                warn_of_takeover(&other.owner, range);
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

/// The id by which all data directories of one cluster are recognized.
async fn uid(objects: &Objects) -> Result<Uid, Error> {
    let namespace = objects.get(&Namespace::group_kind(), &ObjectKey::cluster("default")).await?;
    Ok(namespace.metadata.uid.unwrap_or_else(|| Uid::from_stored("default")))
}

async fn has_other_machines(objects: &Objects) -> Result<bool, Error> {
    let nodes = objects.list(&Node::group_kind(), None, &Selector::default()).await?;
    Ok(nodes.items.iter().any(is_elsewhere))
}

/// A node without an address of its machine has its gateway instead, which is gone while it is stopped.
fn is_elsewhere(node: &Object) -> bool {
    let Some(address) = internal_ip(node) else { return false };
    !is_local(address) && pod_subnet(node).is_none_or(|subnet| address != gateway(subnet))
}

fn warn_of_takeover(other: &RangeOwner, range: ClusterRange) {
    tracing::warn!(other = %other.data_dir().display(), %range,
        "taking over the addresses of another cluster on this machine: if that one or its pods still run, restart or uninstall it");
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
