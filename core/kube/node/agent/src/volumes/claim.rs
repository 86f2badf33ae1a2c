//! Resolves PersistentVolumeClaims to volumes on this node.

use super::drivers::DriverVolume;
use super::host::HostPath;
use super::local::{LocalPath, is_local};
use crate::lifecycle::env::{CachedSources, check_synced};
use quorate_kinds::k8s_openapi::api::core::v1::{ContainerStatus, Pod};
use quorate_kinds::{NodeSelector, selects_node};
use quorate_resources::Object;
use quorate_resources::pod::view;
use quorate_types::{ContextError, ErrorContext, GroupKind, ObjectKey, Uid};
use serde_json::Value;
use std::sync::Arc;

/// Looks up claims in the pod's namespace.
pub(crate) trait Claims {
    /// The volume to which a claim is bound, for a pod on a node.
    ///
    /// # Errors
    /// What is missing or wrong, and how to fix it.
    fn volume(&self, claim: &str, pod: &Pod, node: &str) -> Result<ClaimedVolume, ContextError>;

    /// Checks that the claim of an ephemeral volume has been created for this pod.
    ///
    /// # Errors
    /// It does not exist, or belongs to something else.
    fn check_owner(&self, claim: &str, pod: &Pod) -> Result<(), ContextError>;
}

/// The volume behind a claim.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ClaimedVolume {
    pub(super) source: VolumeSource,
    /// Pods that must not use the volume at the same time, with the name of the volume in each.
    pub(super) rivals: Vec<(Uid, String)>,
}

/// Where the data of a volume is.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum VolumeSource {
    /// A `hostPath` that an administrator has chosen.
    Host(HostPath),
    /// The same for a `local` volume, whose files follow a pod's `fsGroup`.
    Disk(HostPath),
    /// A directory that the agent has created for the volume below its own.
    Local(LocalPath),
    /// A path that the volume's driver provides.
    Driver(Box<DriverVolume>),
}

impl Claims for CachedSources<'_> {
    fn volume(&self, name: &str, pod: &Pod, node: &str) -> Result<ClaimedVolume, ContextError> {
        let claim = self.claim(name)?;
        if claim.metadata.is_deleting() && !has_started(pod) {
            return Err(format!("PersistentVolumeClaim {name:?} is being deleted").into());
        }
        let is_bound = text(&claim, "/status/phase") == Some("Bound");
        let volume = text(&claim, "/spec/volumeName").filter(|_| is_bound);
        let volume = volume.ok_or_else(|| {
            format!(
                "PersistentVolumeClaim {name:?} is not bound, kubectl describe pvc {name} says why"
            )
        })?;
        let found = self.core("PersistentVolume", &ObjectKey::cluster(volume));
        let found = found.ok_or_else(|| format!("PersistentVolume {volume:?} does not exist"))?;
        let here = self.core("Node", &ObjectKey::cluster(node));
        let source = check_node_affinity(&found, node, here.as_deref())
            .and_then(|()| volume_source(&found, &claim));
        let source = source.with_context(|| format!("PersistentVolume {volume:?}"))?;
        let alone = text(&claim, "/spec/accessModes/0") == Some("ReadWriteOncePod");
        Ok(ClaimedVolume {
            source,
            rivals: if alone { self.rivals(name, pod) } else { Vec::new() },
        })
    }

    fn check_owner(&self, name: &str, pod: &Pod) -> Result<(), ContextError> {
        let claim = self.claim(name)?;
        let owner = claim.metadata.controller().map(|owner| owner.uid.as_str());
        match owner.is_some() && owner == pod.metadata.uid.as_deref() {
            true => Ok(()),
            false => Err(format!(
                "PersistentVolumeClaim {name:?} was not created for this pod (pod is not owner)"
            )
            .into()),
        }
    }
}

impl CachedSources<'_> {
    fn claim(&self, name: &str) -> Result<Arc<Object>, ContextError> {
        check_synced(self, "PersistentVolumeClaim", name)?;
        let claim =
            self.core("PersistentVolumeClaim", &ObjectKey::namespaced(self.namespace, name));
        claim.ok_or_else(|| format!("PersistentVolumeClaim {name:?} does not exist").into())
    }

    fn core(&self, kind: &str, key: &ObjectKey) -> Option<Arc<Object>> {
        self.snapshot.as_ref()?.object(&GroupKind::new("", kind), key)
    }

    /// The other pods that use the claim and have not terminated.
    fn rivals(&self, claim: &str, pod: &Pod) -> Vec<(Uid, String)> {
        let Some(snapshot) = self.snapshot else { return Vec::new() };
        let pods = snapshot.objects_in(&GroupKind::new("", "Pod"), self.namespace);
        let others = pods.filter(|other| {
            let ended = view::status(other).has_ended();
            let own = other.metadata.uid.as_ref().map(Uid::as_str) == pod.metadata.uid.as_deref();
            !ended && !own
        });
        let volume = |other: Arc<Object>| {
            let volumes = other.pointer("/spec/volumes")?.as_array()?;
            let claimed = |volume: &&Value| {
                let name = volume.pointer("/persistentVolumeClaim/claimName");
                name.and_then(Value::as_str) == Some(claim)
            };
            let name = volumes.iter().find(claimed)?.get("name")?.as_str()?;
            Some((other.metadata.uid.clone()?, name.to_owned()))
        };
        others.filter_map(volume).collect()
    }
}

/// Whether a container of the pod has run. The pod may then restart containers even if the claim is
/// being deleted, because the claim exists until the pod is gone.
pub(super) fn has_started(pod: &Pod) -> bool {
    let status = pod.status.as_ref();
    let lists = status.map(|status| [&status.init_container_statuses, &status.container_statuses]);
    let mut containers = lists.into_iter().flatten().flatten().flatten();
    containers.any(|container: &ContainerStatus| {
        let state = container.state.as_ref();
        container.restart_count > 0
            || state.is_some_and(|state| state.running.is_some() || state.terminated.is_some())
    })
}

/// Checks that the volume is accessible from this node, so that a pod does not write to the disk of
/// the wrong node.
fn check_node_affinity(
    volume: &Object,
    name: &str,
    node: Option<&Object>,
) -> Result<(), ContextError> {
    let Some(required) = volume.pointer("/spec/nodeAffinity/required") else { return Ok(()) };
    let required: NodeSelector =
        serde_json::from_value(required.clone()).context("invalid nodeAffinity")?;
    let node = node.ok_or_else(|| format!("node {name:?} is not registered yet"))?;
    if selects_node(&required, name, &node.metadata.labels) {
        return Ok(());
    }
    Err(format!(
        "MountVolume.NodeAffinity check failed: no matching NodeSelectorTerms, the volume cannot be \
         reached from node {name:?}. Delete the pod so that it is scheduled again"
    ).into())
}

fn volume_source(volume: &Object, claim: &Object) -> Result<VolumeSource, ContextError> {
    if let Some(path) = text(volume, "/spec/hostPath/path") {
        return HostPath::of_volume(path, text(volume, "/spec/hostPath/type"))
            .map(VolumeSource::Host);
    }
    if let Some(source) = DriverVolume::persistent(volume, claim)? {
        return Ok(VolumeSource::Driver(Box::new(source)));
    }
    let local = text(volume, "/spec/local/path");
    let path = local.ok_or("this kind is not supported, use hostPath, local, nfs or csi")?;
    if is_local(path) {
        return LocalPath::of(volume).map(VolumeSource::Local);
    }
    HostPath::of_volume(path, Some("Directory")).map(VolumeSource::Disk)
}

pub(super) fn text<'a>(object: &'a Object, pointer: &str) -> Option<&'a str> {
    object.pointer(pointer).and_then(Value::as_str)
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn volume(spec: Value) -> Object {
        let metadata = json!({ "name": "disk", "uid": "1" });
        let volume = json!({"apiVersion": "v1", "kind": "PersistentVolume", "metadata": metadata, "spec": spec});
        Object::from_value(volume).unwrap()
    }

    #[test]
    fn a_volume_of_this_node_has_a_path() {
        let source = |spec: Value| volume_source(&volume(spec), &volume(json!({})));
        let disk = HostPath::of_volume("/srv/a", Some("Directory")).map(VolumeSource::Disk);
        assert_eq!(source(json!({"local": {"path": "/srv/a"}})), disk);
        let host = HostPath::of_volume("/srv/b", None).map(VolumeSource::Host);
        assert_eq!(source(json!({"hostPath": {"path": "/srv/b"}})), host);
        let own = LocalPath::new("volumes/pvc-1", Uid::from_stored("1")).map(VolumeSource::Local);
        assert_eq!(source(json!({"local": {"path": "volumes/pvc-1"}})), own);
        let far = source(json!({"cinder": {"volumeID": "a"}})).unwrap_err();
        assert!(far.message().contains("use hostPath, local"), "{far}");
    }

    #[test]
    fn a_volume_of_another_node_is_refused() {
        let hostname = json!({"key": "kubernetes.io/hostname", "operator": "In", "values": ["n1"]});
        let terms = json!([{"matchExpressions": [hostname]}]);
        let there = volume(json!({"nodeAffinity": {"required": {"nodeSelectorTerms": terms}}}));
        let node = |name: &str| {
            let metadata = json!({"name": name, "labels": {"kubernetes.io/hostname": name}});
            let node = json!({"apiVersion": "v1", "kind": "Node", "metadata": metadata});
            Object::from_value(node).unwrap()
        };
        assert_eq!(check_node_affinity(&there, "n1", Some(&node("n1"))), Ok(()));
        let error = check_node_affinity(&there, "n2", Some(&node("n2"))).unwrap_err();
        assert!(error.message().contains("cannot be reached from node \"n2\""), "{error}");
        assert!(check_node_affinity(&there, "n1", None).is_err(), "its labels are not known");
        assert_eq!(check_node_affinity(&volume(json!({})), "n2", None), Ok(()));
    }
}
