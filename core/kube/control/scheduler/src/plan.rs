//! What the scheduler would decide, as a pure function.

use crate::cluster::ClusterState;
use crate::driver::{DryRun, Placed};
use crate::model::{bound_node, has_ended, scheduler_name};
use crate::queue::Order;
use crate::set_aside::SetAside;
use crate::{PodInfo, PodView, SchedulerProfile};
use quorate_kinds::Pod;
use quorate_reconcile::{Cache, Snapshot};
use quorate_resources::{FieldError, Kind, Object};
use quorate_types::ObjectKey;
use serde_json::Value;
use std::collections::BTreeMap;
use std::sync::Arc;

/// What the scheduler would do with a pod.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Planned {
    /// The node to which it is bound.
    pub node: Option<String>,
    /// Otherwise why it waits, as its status would say.
    pub reason: Option<String>,
    /// The node on which it waits for evictions or volumes.
    pub nominated_node: Option<String>,
    /// The pods that are evicted for it.
    pub victims: Vec<ObjectKey>,
}

impl SchedulerProfile {
    /// What the scheduler does with this profile's pending pods in a cluster of these objects: nodes, pods, and any
    /// volumes, budgets or namespaces. It takes the same steps, up to [`Plugin::bind`](crate::Plugin::bind).
    ///
    /// The objects get their defaults. No admission plugin runs, so give `spec.priority` instead of a class.
    ///
    /// # Errors
    /// An object does not fit its kind.
    pub fn plan_objects(
        &self,
        objects: impl IntoIterator<Item = Value>,
    ) -> Result<BTreeMap<ObjectKey, Planned>, FieldError> {
        let registry = Arc::new(quorate_kinds::registry());
        let (cache, feeder) = Cache::builder().synced(Arc::clone(&registry), []);
        for object in objects {
            let mut object = Object::from_value(object)?;
            let info = registry
                .kind(&object.group_kind())
                .ok_or_else(|| FieldError::invalid("kind", "is not a built-in kind"))?;
            if info.namespaced {
                object.metadata.namespace.get_or_insert_with(|| "default".to_owned());
            }
            info.normalize(&mut object);
            (info.check)(&object)?;
            feeder.put(object);
        }
        let snapshot = cache.snapshot();
        let mut cluster = ClusterState::without_pods(&snapshot, true, &SetAside::default());
        cluster.read_pods(snapshot.objects(&Pod::group_kind()).collect(), |pod| self.read(pod));
        let read = |pod: PodInfo| Arc::new(self.read(pod.with_handler(&snapshot)));
        let mut pods: Vec<_> = pending(&snapshot, self.name()).into_iter().map(read).collect();
        pods.sort_by_cached_key(|pod| Order::of(PodView::new(pod), self));
        let mut run = DryRun::new(self, cluster, snapshot, &pods);
        run.retry();
        Ok(pods
            .iter()
            .map(|pod| pod.info.key.clone())
            .zip(run.finish().1.into_iter().map(planned))
            .collect())
    }
}

/// The pods of a scheduler that wait for a node: by priority, then by age, then by name.
fn pending(snapshot: &Snapshot, scheduler: &str) -> Vec<PodInfo> {
    let mut pods: Vec<PodInfo> = snapshot
        .list::<Pod>()
        .filter(|pod| bound_node(&pod.object).is_none() && !has_ended(&pod.object))
        .filter(|pod| !pod.metadata().is_deleting() && scheduler_name(&pod.object) == scheduler)
        .filter_map(|pod| PodInfo::read(&pod))
        .collect();
    pods.sort_by(|a, b| {
        let age = |pod: &PodInfo| pod.object.metadata.creation_timestamp.clone();
        b.priority.cmp(&a.priority).then_with(|| age(a).cmp(&age(b))).then(a.key.cmp(&b.key))
    });
    pods
}

fn planned(placed: Placed) -> Planned {
    match placed {
        Placed::Bound(node) => Planned { node: Some(node), ..Planned::default() },
        Placed::Reserved => {
            Planned { reason: Some(Placed::RESERVED.to_owned()), ..Planned::default() }
        }
        Placed::Pending(why, nomination) => Planned {
            node: None,
            reason: Some(why.message()),
            victims: nomination
                .iter()
                .flat_map(|it| &it.victims)
                .map(|pod| pod.key.clone())
                .collect(),
            nominated_node: nomination.map(|it| it.node),
        },
    }
}

#[cfg(test)]
mod oracle;
#[cfg(test)]
mod random_tests;
#[cfg(test)]
mod support;
#[cfg(test)]
mod tests;
#[cfg(test)]
mod wrapper_tests;
