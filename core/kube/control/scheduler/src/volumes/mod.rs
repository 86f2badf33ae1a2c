//! Volume binding: on which nodes a pod's claims can be satisfied, and what has to be written for
//! that.
//!
//! A pod with a bound claim can run only on nodes that can access the volume. A claim of a class
//! with `WaitForFirstConsumer` gets one of the volumes accessible from the chosen node, in the same
//! transaction as the pod's binding. If there is none, the claim is annotated with the node so that
//! a provisioner creates a volume there, and the pod is bound once the claim is.

mod capacity;
mod free;
mod limits;
mod steps;

use quorate_kinds::volume_fits;

use crate::placement::{NodeTerm, node_terms};
use crate::{NodeInfo, PodInfo, Refusal};
use capacity::Capacities;
use free::FreeVolumes;
use limits::Limits;
use quorate_kinds::{
    CSINode, PersistentVolume, PersistentVolumeClaim, StorageClass, storage_class,
};
use quorate_reconcile::Snapshot;
use quorate_resources::{Change, Kind, Typed, pod};
use quorate_types::{GroupKind, ObjectKey, Uid};
use std::collections::{BTreeMap, HashMap};

/// The provisioner of classes whose volumes are created by hand.
const NO_PROVISIONER: &str = "kubernetes.io/no-provisioner";
/// The labels for the zone and the region of volumes and nodes, each with its former name.
const TOPOLOGY_LABELS: [[&str; 2]; 2] = [
    ["topology.kubernetes.io/zone", "failure-domain.beta.kubernetes.io/zone"],
    ["topology.kubernetes.io/region", "failure-domain.beta.kubernetes.io/region"],
];

/// The claims, volumes and storage classes of the cluster.
#[derive(Debug, Default)]
pub(crate) struct Volumes {
    claims: BTreeMap<ObjectKey, Typed<PersistentVolumeClaim>>,
    volumes: BTreeMap<String, Volume>,
    classes: BTreeMap<String, Typed<StorageClass>>,
    /// The number of pods on nodes that use a claim.
    users: HashMap<ObjectKey, usize>,
    /// By the name of the node.
    limits: HashMap<String, Limits>,
    capacities: Capacities,
}

#[derive(Debug)]
struct Volume {
    object: Typed<PersistentVolume>,
    /// `None` if every node can access it.
    nodes: Option<Vec<NodeTerm>>,
    /// Whether it has one of the labels in [`TOPOLOGY_LABELS`].
    has_place: bool,
}

impl Volume {
    fn name(&self) -> &str {
        &self.object.metadata().name
    }

    /// A label that all nodes with access to it have, if there is one.
    fn label(&self) -> Option<(&str, &str)> {
        match self.nodes.as_deref()? {
            [term] => term.label(),
            _ => None,
        }
    }

    fn is_reached_from(&self, node: &NodeInfo) -> bool {
        let nodes = self.nodes.as_ref();
        nodes.is_none_or(|terms| terms.iter().any(|term| term.matches(node)))
    }

    /// Whether its labels include the node's zone and region; a label may list several, as in
    /// `a__b`. Nodes with neither label suit every volume.
    fn is_in_place(&self, node: &NodeInfo) -> bool {
        if !self.has_place {
            return true;
        }
        let there = TOPOLOGY_LABELS.map(|labels| place(&node.labels, labels));
        if there.iter().all(Option::is_none) {
            return true;
        }
        let own = TOPOLOGY_LABELS.map(|labels| place(&self.object.metadata().labels, labels));
        own.into_iter().zip(there).all(|(own, there)| {
            own.is_none_or(|own| there.is_some_and(|there| own.split("__").any(|one| one == there)))
        })
    }
}

fn place<'l>(labels: &'l BTreeMap<String, String>, names: [&str; 2]) -> Option<&'l str> {
    names.iter().find_map(|name| labels.get(*name)).map(String::as_str)
}

/// What one claim requires of the node.
#[derive(Debug)]
enum ClaimRequirement<'v> {
    /// The node must have access to this volume.
    Reach(&'v Volume),
    /// The node must have access to one of these volumes, or a new one must be provisioned there.
    Choose(&'v Typed<PersistentVolumeClaim>, FreeVolumes<'v>),
}

impl Volumes {
    /// Applies writes that are still in flight, so that no volume is chosen twice.
    pub(crate) fn assume(&mut self, changes: &[Change]) {
        for change in changes {
            let Change::Update { object, .. } = change else { continue };
            // An object that cannot be decoded will be refused by the write.
            if object.kind == PersistentVolume::KIND {
                Typed::decode(object.clone()).into_iter().for_each(|one| self.put_volume(one));
            } else if object.kind == PersistentVolumeClaim::KIND {
                Typed::decode(object.clone()).into_iter().for_each(|one| self.put_claim(one));
            }
        }
    }

    /// Takes over the current state of an object. Returns whether it is of a kind that matters to volumes.
    pub(crate) fn follow(&mut self, all: &Snapshot, kind: &GroupKind, key: &ObjectKey) -> bool {
        if *kind == PersistentVolumeClaim::group_kind() {
            self.claims.remove(key);
            all.get(key).into_iter().for_each(|claim| self.put_claim(claim));
        } else if *kind == PersistentVolume::group_kind() {
            self.volumes.remove(&key.name);
            all.get(key).into_iter().for_each(|volume| self.put_volume(volume));
        } else if *kind == StorageClass::group_kind() {
            self.classes.remove(&key.name);
            all.get(key).into_iter().for_each(|class| self.put_class(class));
        } else if *kind == CSINode::group_kind() {
            self.limits.remove(&key.name);
            all.get(key).into_iter().for_each(|node| self.put_limits(&node));
        } else {
            return self.capacities.follow(all, kind, key);
        }
        true
    }

    pub(crate) fn put_claim(&mut self, claim: Typed<PersistentVolumeClaim>) {
        self.claims.insert(claim.metadata().key(), claim);
    }

    pub(crate) fn put_volume(&mut self, object: Typed<PersistentVolume>) {
        let affinity = object.spec.as_ref().and_then(|spec| spec.node_affinity.as_ref());
        let nodes = affinity.and_then(|affinity| affinity.required.as_ref()).map(node_terms);
        let labels = &object.metadata().labels;
        let has_place = TOPOLOGY_LABELS.into_iter().any(|names| place(labels, names).is_some());
        let name = object.metadata().name.clone();
        self.volumes.insert(name, Volume { object, nodes, has_place });
    }

    pub(crate) fn put_class(&mut self, class: Typed<StorageClass>) {
        self.classes.insert(class.metadata().name.clone(), class);
    }

    /// Counts a pod on a node as a user of its claims.
    pub(crate) fn add_user(&mut self, pod: &PodInfo) {
        for claim in claims(pod) {
            *self.users.entry(claim).or_insert(0) += 1;
        }
    }

    /// Removes a pod from the users of its claims.
    pub(crate) fn remove_user(&mut self, pod: &PodInfo) {
        for claim in claims(pod) {
            if let Some(users) = self.users.get_mut(&claim) {
                *users -= 1;
                if *users == 0 {
                    self.users.remove(&claim);
                }
            }
        }
    }

    /// Why the pod cannot run on any node: another pod uses a claim that allows only one
    /// (`ReadWriteOncePod`).
    pub(crate) fn in_use(&self, pod: &PodInfo) -> Option<Refusal> {
        let is_taken = |key: &ObjectKey| {
            let spec = self.claims.get(key).and_then(|claim| claim.spec.as_ref());
            let mut modes = spec.into_iter().flat_map(|spec| spec.access_modes.iter().flatten());
            self.users.contains_key(key) && modes.any(|mode| mode == "ReadWriteOncePod")
        };
        let reason = "node(s) unavailable due to PersistentVolumeClaim with ReadWriteOncePod access mode \
                      already in-use by another pod";
        claims(pod).any(|key| is_taken(&key)).then(|| Refusal(reason.to_owned()))
    }

    /// Whether the pod's claims are satisfied on every node, as with most network storage, so that
    /// no node has to be checked.
    pub(crate) fn are_met_everywhere(&self, pod: &PodInfo) -> bool {
        let is_everywhere = |need: &ClaimRequirement<'_>| match need {
            ClaimRequirement::Reach(volume) => volume.nodes.is_none() && !volume.has_place,
            ClaimRequirement::Choose(..) => false,
        };
        !self.has_limits() && self.needs(pod).is_ok_and(|needs| needs.iter().all(is_everywhere))
    }

    /// For each node whether the pod's claims can be satisfied there.
    pub(crate) fn check(&self, pod: &PodInfo, nodes: &[NodeInfo]) -> Vec<Result<(), Refusal>> {
        match self.needs(pod) {
            Ok(needs) => nodes.iter().map(|node| self.check_node(&needs, node)).collect(),
            Err(refusal) => vec![Err(refusal); nodes.len()],
        }
    }

    fn needs(&self, pod: &PodInfo) -> Result<Vec<ClaimRequirement<'_>>, Refusal> {
        pod::ephemeral_claims(&pod.object).try_for_each(|(name, _)| self.check_owner(pod, name))?;
        claims(pod).map(|key| self.need(&key)).collect()
    }

    /// Checks that the claim of an ephemeral volume exists, and has been created for this pod.
    fn check_owner(&self, pod: &PodInfo, name: String) -> Result<(), Refusal> {
        let key = ObjectKey { name, ..pod.key.clone() };
        let Some(claim) = self.claims.get(&key) else {
            return Err(Refusal(format!(
                "waiting for ephemeral volume controller to create the persistentvolumeclaim {:?}",
                key.name
            )));
        };
        let owner = claim.metadata().controller().map(|owner| &owner.uid);
        if owner.is_some() && owner == pod.object.metadata.uid.as_ref() {
            return Ok(());
        }
        Err(Refusal(format!("PVC {key} was not created for pod {} (pod is not owner)", pod.key)))
    }

    fn need(&self, key: &ObjectKey) -> Result<ClaimRequirement<'_>, Refusal> {
        let name = &key.name;
        let Some(claim) = self.claims.get(key) else {
            return Err(Refusal(format!("persistentvolumeclaim {name:?} not found")));
        };
        if claim.metadata().is_deleting() {
            return Err(Refusal(format!("persistentvolumeclaim {name:?} is being deleted")));
        }
        let Some(volume) = volume_name(claim) else {
            return if self.waits_for_consumer(claim) {
                Ok(ClaimRequirement::Choose(claim, self.free(claim)))
            } else {
                unbound()
            };
        };
        match self.volumes.get(volume) {
            Some(volume) if is_bound_to(&volume.object, claim) => {
                Ok(ClaimRequirement::Reach(volume))
            }
            Some(_) => unbound(),
            None => {
                let reason = format!(
                    "persistentvolumeclaim {name:?} is bound to persistentvolume {volume:?}, which does \
                     not exist"
                );
                Err(Refusal(reason))
            }
        }
    }

    fn class(&self, claim: &Typed<PersistentVolumeClaim>) -> Option<&Typed<StorageClass>> {
        self.classes.get(storage_class(&claim.object)?)
    }

    fn waits_for_consumer(&self, claim: &Typed<PersistentVolumeClaim>) -> bool {
        let mode = self.class(claim).and_then(|class| class.volume_binding_mode.as_deref());
        mode == Some("WaitForFirstConsumer")
    }

    fn check_node(&self, needs: &[ClaimRequirement<'_>], node: &NodeInfo) -> Result<(), Refusal> {
        let mut taken = Vec::new();
        for need in needs {
            match need {
                ClaimRequirement::Reach(volume) if !volume.is_reached_from(node) => {
                    return Err(Refusal("node(s) had volume node affinity conflict".to_owned()));
                }
                ClaimRequirement::Reach(volume) if !volume.is_in_place(node) => {
                    return Err(Refusal("node(s) had no available volume zone".to_owned()));
                }
                ClaimRequirement::Reach(_) => {}
                // A volume may be in the process of being provisioned there.
                ClaimRequirement::Choose(claim, _) if steps::is_selected_elsewhere(claim, node) => {
                    return unavailable();
                }
                ClaimRequirement::Choose(claim, free) => match free.best(node, &taken) {
                    Some(volume) => taken.push(volume.name()),
                    None => self.check_provisioning(claim, node)?,
                },
            }
        }
        Ok(())
    }

    fn free(&self, claim: &Typed<PersistentVolumeClaim>) -> FreeVolumes<'_> {
        let fits = |volume: &&Volume| volume_fits(claim, &volume.object);
        FreeVolumes::new(self.volumes.values().filter(fits).collect())
    }

    fn check_provisioning(
        &self,
        claim: &Typed<PersistentVolumeClaim>,
        node: &NodeInfo,
    ) -> Result<(), Refusal> {
        let Some(class) = self.class(claim) else { return unavailable() };
        if class.provisioner == NO_PROVISIONER || !allows(class, node) {
            return unavailable();
        }
        // Once a node is selected, its driver may already have subtracted this very volume.
        let is_selected = claim.metadata().annotations.contains_key(steps::SELECTED_NODE);
        if is_selected || self.capacities.has_room(class, claim, node) {
            Ok(())
        } else {
            Err(Refusal("node(s) did not have enough free storage".to_owned()))
        }
    }
}

/// Whether volumes of a class may be provisioned on a node (`allowedTopologies`). As in Kubernetes,
/// a class without terms allows every node, and a term without conditions none.
fn allows(class: &StorageClass, node: &NodeInfo) -> bool {
    let terms = class.allowed_topologies.as_deref().unwrap_or_default();
    terms.is_empty()
        || terms.iter().any(|term| {
            let labels = term.match_label_expressions.as_deref().unwrap_or_default();
            !labels.is_empty()
                && labels.iter().all(|label| {
                    node.labels.get(&label.key).is_some_and(|value| label.values.contains(value))
                })
        })
}

/// The refusal while the persistent volume controller has not bound the claim yet.
fn unbound<T>() -> Result<T, Refusal> {
    Err(Refusal("pod has unbound immediate PersistentVolumeClaims".to_owned()))
}

fn unavailable() -> Result<(), Refusal> {
    Err(Refusal("node(s) didn't find available persistent volumes to bind".to_owned()))
}

/// The claims of a pod.
fn claims(pod: &PodInfo) -> impl Iterator<Item = ObjectKey> + '_ {
    let namespace = pod.key.namespace.as_deref().unwrap_or_default();
    pod.placement.claims.iter().map(move |name| ObjectKey::namespaced(namespace, name))
}

fn volume_name(claim: &PersistentVolumeClaim) -> Option<&str> {
    claim.spec.as_ref()?.volume_name.as_deref().filter(|name| !name.is_empty())
}

fn is_bound_to(volume: &PersistentVolume, claim: &Typed<PersistentVolumeClaim>) -> bool {
    let reference = volume.spec.as_ref().and_then(|spec| spec.claim_ref.as_ref());
    let uid = claim.metadata().uid.as_ref().map(Uid::as_str);
    reference.is_some_and(|reference| reference.uid.as_deref() == uid)
}

#[cfg(test)]
mod tests;
