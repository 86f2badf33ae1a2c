//! The leader activates the versions that all members and live instances support and nobody holds, and forgets removed members.

use super::dropped_fields::DroppedFields;
use super::old_instances::OldInstances;
use crate::announcement::instance_name;
use crate::hold::held_machine;
use crate::keys::{ACTIVE, INSTANCES};
use crate::versions::Versions;
use crate::{Machines, cluster_version};
use futures::StreamExt;
use quorate_member::{ClusterMember, MemberStore, Role};
use quorate_seams::SharedClock;
use quorate_store::{
    Compare, CompareOp, CompareTarget, Error, KeyRange, KeyValue, Op, RangeRequest, RangeResponse,
    Store, Txn, Unavailability, WatchRequest,
};
use quorate_types::{MemberId, Term};
use std::collections::BTreeMap;
use std::time::Duration;

/// The pause after a failure.
pub(super) const RETRY_INTERVAL: Duration = Duration::from_millis(500);
/// Members and instances are compared at most this often, and only after the log has grown.
const MEMBERS_INTERVAL: Duration = Duration::from_millis(200);

/// A member's id in its key.
pub(super) fn text(id: MemberId) -> String {
    format!("{:x}", id.0)
}

/// What the leader needs in order to activate versions.
#[derive(Clone)]
pub(super) struct Activation {
    pub(super) machines: Machines,
    pub(super) member: MemberStore,
    pub(super) clock: SharedClock,
    pub(super) old_instances: OldInstances,
}

impl Activation {
    /// Runs for one term.
    pub(super) async fn run(self, term: Term) {
        let mut gate = DroppedFields::new(&self);
        loop {
            if let Err(error) = step(&self, &mut gate, term).await {
                tracing::debug!(%error, "cannot update the versions of state machines");
                self.clock.sleep(RETRY_INTERVAL).await;
            }
        }
    }
}

/// Makes the next change, or waits until there may be one.
async fn step(
    Activation { member, clock, old_instances, .. }: &Activation,
    gate: &mut DroppedFields,
    term: Term,
) -> Result<(), Error> {
    let mut applied = member.consensus().applied();
    applied.mark_unchanged();
    let versions = Versions::read(member).await?;
    let active = u8::try_from(versions.active(cluster_version::NAME)).unwrap_or(u8::MAX);
    if !member.begin_cluster_version(active).await {
        return Err(Error::unavailable("the cluster version is not committed"));
    }
    // After the read, so that everybody who has published is known.
    let members = member.members();
    let instances = member.range(RangeRequest::prefix(INSTANCES)).await?;
    let counted = counted(member.id(), &members, &instances);
    let (mut txn, mut raised) = plan(&versions, &counted, &instances, None);
    let is_due = raised.contains_key(cluster_version::NAME);
    let restarts_until = old_instances.update(&instances.kvs, clock.now());
    let awaited_until = if is_due { restarts_until } else { None };
    let is_held = is_due && awaited_until.is_none() && gate.holds_back().await?;
    if is_held || awaited_until.is_some() {
        (txn, raised) = plan(&versions, &counted, &instances, Some(cluster_version::NAME));
    }
    if !txn.success.is_empty() {
        // Otherwise a member of release 0.5 would log the first commands of a new cluster.
        member.update_cluster_version().await;
        if member.txn(txn.fenced(Some(term))).await?.succeeded {
            raised.remove(cluster_version::NAME);
            for (name, version) in raised {
                tracing::info!("version {version} of the state machine {name:?} is now active");
            }
        }
        return Ok(());
    }
    let members_changed = async {
        loop {
            clock.sleep(MEMBERS_INTERVAL).await;
            if member.members() != members {
                return Ok(());
            }
            applied.changed().await.map_err(|_| Unavailability::Stopped.error())?;
        }
    };
    let instances_changed = async {
        clock.sleep(MEMBERS_INTERVAL).await;
        let request =
            WatchRequest::new(KeyRange::prefix(INSTANCES)).from(instances.revision.next());
        member.watch(request).await?.next().await.transpose().map(drop)
    };
    tokio::select! {
        biased;
        changed = versions.changed(member) => changed,
        changed = members_changed => changed,
        changed = instances_changed => changed,
        () = gate.expired(), if is_held => Ok(()),
        () = async { clock.sleep_until(awaited_until.unwrap_or_default()).await }, if awaited_until.is_some() => Ok(()),
    }
}

/// All members, and whether each has to support a version. In a cluster of instances, a learner counts by its
/// announcement instead, so that one which has stopped holds nothing back.
fn counted(
    leader: MemberId,
    members: &[ClusterMember],
    instances: &RangeResponse,
) -> BTreeMap<String, bool> {
    let is_announced =
        |name: &str| instances.kvs.iter().any(|kv| instance_name(kv) == name.as_bytes());
    let are_instances = members.iter().any(|it| it.id == leader && is_announced(&it.name));
    members.iter().map(|it| (text(it.id), it.role == Role::Voter || !are_instances)).collect()
}

/// The transaction that brings the versions up to date, and the versions that it activates.
fn plan(
    versions: &Versions,
    members: &BTreeMap<String, bool>,
    instances: &RangeResponse,
    held: Option<&str>,
) -> (Txn, BTreeMap<String, u32>) {
    let (mut current, removed): (Vec<_>, Vec<_>) =
        versions.members().partition(|(id, _)| members.contains_key(*id));
    current.retain(|(id, _)| members[*id]);
    let decode = |kv: &KeyValue| serde_json::from_slice(&kv.value).unwrap_or_default();
    let announced = instances.kvs.iter().filter(|kv| held_machine(kv).is_none());
    let published: Vec<BTreeMap<String, u32>> =
        current.iter().map(|(_, kv)| *kv).chain(announced).map(decode).collect();
    let is_held = |name: &str| {
        held == Some(name) || instances.kvs.iter().any(|kv| held_machine(kv) == Some(name))
    };
    // A member that has published nothing has no machines, or has not started yet.
    let have_all_published = current.len() == members.values().filter(|counts| **counts).count();
    let candidates = if have_all_published { published.first() } else { None };
    let common = |name| published.iter().map(|all| all.get(name).copied().unwrap_or(0)).min();
    let raised: BTreeMap<String, u32> = candidates
        .into_iter()
        .flat_map(BTreeMap::keys)
        .map(|name| (name.clone(), common(name).unwrap_or(0)))
        .filter(|(name, version)| *version > versions.active(name) && !is_held(name))
        .collect();

    let raise = raised.iter().map(|(name, to)| Op::put(format!("{ACTIVE}{name}"), to.to_string()));
    let forget = removed.iter().map(|(_, kv)| Op::delete(kv.key.clone()));
    let mut txn = Txn::ops(raise.chain(forget)).when(versions.none_raised());
    let unchanged =
        |(_, kv): &(_, &KeyValue)| Compare::mod_revision(kv.key.clone(), kv.mod_revision);
    txn.compares.extend(current.iter().map(unchanged));
    txn.compares.push(Compare {
        range: KeyRange::prefix(INSTANCES),
        op: CompareOp::Less,
        target: CompareTarget::ModRevision(instances.revision.next()),
    });
    (txn, raised)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::keys::MEMBERS;
    use quorate_seams::ManualClock;
    use quorate_store::MemoryStore;

    #[tokio::test]
    async fn a_version_is_not_activated_if_somebody_lacks_it_meanwhile() {
        let key = format!("{MEMBERS}1");
        let members = BTreeMap::from([("1".to_owned(), true)]);
        for (meanwhile, succeeds) in [
            (Txn::put("other", ""), true),
            (Txn::put(key.clone(), r#"{"m":1}"#), false),
            (Txn::delete(key.clone()), false),
            (Txn::put(format!("{INSTANCES}old"), r#"{"m":1}"#), false),
        ] {
            let store = MemoryStore::new(ManualClock::new());
            store.txn(Txn::put(key.clone(), r#"{"m":2}"#)).await.unwrap();
            let instances = store.range(RangeRequest::prefix(INSTANCES)).await.unwrap();
            let (txn, raised) =
                plan(&Versions::read(&*store).await.unwrap(), &members, &instances, None);
            assert_eq!(raised, BTreeMap::from([("m".to_owned(), 2)]));
            store.txn(meanwhile).await.unwrap();
            assert_eq!(store.txn(txn).await.unwrap().succeeded, succeeds);
        }
    }
}
