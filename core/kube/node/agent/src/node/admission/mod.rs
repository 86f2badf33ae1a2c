//! Admission: whether this node accepts a new pod, or new resources for one that it has.
//!
//! The scheduler checks the same, but a pod may name its node itself, and a resize bypasses the
//! scheduler.
//!
//! Invariants: a pod is admitted once, and never judged again by a later agent. Other pods count as
//! the cache shows them, which is at least as recent as the new pod's binding, and never with more
//! than a scheduler reserves for them. So what a scheduler has seen to be free is free here, too.

mod fit;
mod sysctls;

pub(crate) use fit::Rejection;
pub(crate) use sysctls::AllowedSysctls;

use crate::base::capacity::{Amounts, extended_resources};
use crate::base::gate::Gates;
use crate::base::pod_spec::CRITICAL;
use crate::context::NodeContext;
use crate::lifecycle::status_manager::MIRROR;
use fit::{Shortage, requests};
use quorate_reconcile::index;
use quorate_resources::Object;
use quorate_resources::pod::{PendingResize, allocated_spec, view};
use quorate_seams::sync::Mutex;
use quorate_types::{Quantity, Uid};
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// Admits pods and resizes, one at a time.
#[derive(Debug)]
pub(crate) struct Admission {
    node: Arc<NodeContext>,
    gates: Arc<Gates>,
    pub(crate) sysctls: AllowedSysctls,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    /// The requests that this agent has accepted. The statuses of pods show those that earlier
    /// agents have accepted.
    allocated: BTreeMap<Uid, Amounts>,
    /// The pods whose resize waits for others to free resources.
    deferred: BTreeSet<Uid>,
}

impl Admission {
    pub(crate) fn new(node: Arc<NodeContext>, gates: Arc<Gates>, sysctls: AllowedSysctls) -> Self {
        Self { node, gates, sysctls, state: Mutex::default() }
    }

    /// Whether no agent has accepted this pod yet, as far as its object tells.
    pub(crate) fn is_new(pod: &Object) -> bool {
        !has_started(pod) && !has_ended(pod) && !pod.metadata.is_deleting()
    }

    /// Admits a new pod, and allocates its requests. `node` is the Node object; by default that in
    /// the cache. A pod that [`belongs_to_node`] need not fit if it `is_entitled` to the machine.
    pub(crate) fn admit(
        &self,
        pod: &Object,
        node: Option<&Object>,
        is_entitled: bool,
    ) -> Result<(), Rejection> {
        fit::check_os(pod)?;
        fit::check_containers(pod)?;
        self.sysctls.admit(pod)?;
        let (mut state, wanted) = (self.state.lock(), requests(spec(pod)));
        if !(is_entitled && belongs_to_node(pod)) {
            let cached = self.node.cached_object();
            let (node, mut others) = (node.or(cached.as_deref()), self.others(&state, pod));
            if is_scheduled(pod) {
                // They may have arrived while the scheduler was writing the binding.
                others.retain(|other| !belongs_to_node(other) || self.gates.is_confined(other));
            }
            if spec(pod)["priority"].as_i64() < Some(CRITICAL.into()) {
                let mut allocatable = node.map(extended_resources).unwrap_or_default();
                allocatable.extend(self.node.allocatable.clone());
                let shortage = Shortage::find(&wanted, &state.used(&others), &allocatable);
                shortage.map_or(Ok(()), |shortage| Err(shortage.rejection()))?;
            }
            node.map_or(Ok(()), |node| fit::check_affinity(pod, node))?;
            fit::check_ports(pod, &others)?;
        }
        state.allocated.extend(pod.metadata.uid.clone().map(|uid| (uid, wanted)));
        Ok(())
    }

    /// Allocates the changed requests of a pod.
    ///
    /// # Errors
    /// Whether they may fit later, and what is missing.
    pub(crate) fn resize(&self, uid: &Uid, pod: &Object) -> Result<(), (PendingResize, String)> {
        let (mut state, wanted) = (self.state.lock(), requests(spec(pod)));
        state.deferred.remove(uid);
        // What does not grow fits, even on a node that is overcommitted.
        let has = state.allocated(pod);
        let mut growing = wanted.clone();
        growing.retain(|name, amount| has.get(name).is_none_or(|has| *has < *amount));
        let allocatable = &self.node.allocatable;
        if let Some(shortage) = Shortage::find(&growing, &Amounts::new(), allocatable) {
            return Err((PendingResize::Infeasible, shortage.of_capacity()));
        }
        let used = state.used(&self.others(&state, pod));
        if let Some(shortage) = Shortage::find(&growing, &used, allocatable) {
            state.deferred.insert(uid.clone());
            return Err((PendingResize::Deferred, shortage.rejection().message));
        }
        state.allocated.insert(uid.clone(), wanted);
        Ok(())
    }

    /// The pods whose resize may fit once another pod has changed.
    pub(crate) fn deferred(&self) -> Vec<Uid> {
        self.state.lock().deferred.iter().cloned().collect()
    }

    /// Records that a pod no longer waits for a resize.
    pub(crate) fn cancel_resize(&self, pod: &Uid) {
        self.state.lock().deferred.remove(pod);
    }

    pub(crate) fn forget(&self, pod: &Uid) {
        let mut state = self.state.lock();
        state.allocated.remove(pod);
        state.deferred.remove(pod);
    }

    /// The other pods that have been admitted and have not ended.
    fn others(&self, state: &State, pod: &Object) -> Vec<Arc<Object>> {
        let (name, snapshot) = (&self.node.options.node_name, self.node.cache.snapshot());
        let mut pods = snapshot.map(|all| all.objects_by(index::NODE, name)).unwrap_or_default();
        pods.retain(|other| {
            let uid = other.metadata.uid.as_ref();
            let is_admitted = uid.is_some_and(|uid| state.allocated.contains_key(uid));
            uid != pod.metadata.uid.as_ref()
                && (is_admitted || has_started(other))
                && !has_ended(other)
        });
        pods
    }
}

impl State {
    fn allocated(&self, pod: &Object) -> Amounts {
        let known = pod.metadata.uid.as_ref().and_then(|uid| self.allocated.get(uid));
        known.cloned().unwrap_or_else(|| requests(&allocated_spec(pod)))
    }

    /// What these pods use together. A scheduler counts on lowered requests at once, so they are
    /// free even before the pod's worker has seen them.
    fn used(&self, pods: &[Arc<Object>]) -> Amounts {
        let mut used = Amounts::new();
        for pod in pods {
            let desired = requests(spec(pod));
            for (name, amount) in self.allocated(pod) {
                let amount = amount.min(desired.get(&name).copied().unwrap_or(Quantity::ZERO));
                let sum = used.entry(name).or_insert(Quantity::ZERO);
                *sum = sum.plus(amount);
            }
        }
        used
    }
}

fn spec(pod: &Object) -> &Value {
    pod.body.get("spec").unwrap_or(&Value::Null)
}

fn has_started(pod: &Object) -> bool {
    pod.pointer("/status/startTime").is_some_and(Value::is_string)
}

fn has_ended(pod: &Object) -> bool {
    view::status(pod).has_ended()
}

fn is_scheduled(pod: &Object) -> bool {
    let conditions = pod.pointer("/status/conditions").and_then(Value::as_array);
    let mut conditions = conditions.into_iter().flatten();
    conditions.any(|it| it["type"] == "PodScheduled" && it["status"] == "True")
}

/// Whether a pod says that it is a mirror pod or belongs to a DaemonSet, which any author can. No
/// scheduler makes room for such a pod, and it cannot run elsewhere.
pub(crate) fn belongs_to_node(pod: &Object) -> bool {
    let metadata = &pod.metadata;
    metadata.annotations.contains_key(MIRROR)
        || metadata.controller().is_some_and(|owner| owner.kind == "DaemonSet")
}
