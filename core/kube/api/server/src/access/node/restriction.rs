//! Limits what a node may write, once the object is known: the rules of Kubernetes' NodeRestriction.

use super::{MIRROR, is_join_token, join_token_refusal, node_name, version};
use crate::access::Caller;
use crate::protocol::request::Target;
use crate::protocol::response::Failure;
use quorate_kinds::restore::UNCONFIRMED;
use quorate_resources::pod::references;
use quorate_resources::pod::view::{self, PodSpec, Volume, VolumeProjection};
use quorate_resources::{Error, Metadata, Object, ObjectKey, OwnerReference};
use serde_json::Value;

/// The finalizer of volumes whose directory the node has to remove.
const ON_NODE: &str = "quorate.dev/local-volume";

/// The Kubernetes labels that a node may set on itself. Only administrators may set other
/// labels in their domains, because these control where pods run.
const OWN_LABELS: &[&str] = &[
    "beta.kubernetes.io/arch",
    "beta.kubernetes.io/instance-type",
    "beta.kubernetes.io/os",
    "failure-domain.beta.kubernetes.io/region",
    "failure-domain.beta.kubernetes.io/zone",
    "kubernetes.io/arch",
    "kubernetes.io/hostname",
    "kubernetes.io/os",
    "topology.kubernetes.io/region",
    "topology.kubernetes.io/zone",
];
/// The domains in which a node may set every label.
const OWN_DOMAINS: &[&str] = &["kubelet.kubernetes.io", "node.kubernetes.io"];

/// Rejects writes of a node to objects or fields that are not its own. `old` is the object before the
/// change.
pub(crate) async fn may_write(
    caller: &Caller,
    new: &Object,
    old: Option<&Object>,
) -> Result<(), Failure> {
    if is_join_token(&caller.user) {
        let reason = join_token_refusal(&caller.user);
        return Err(Failure::Objects(Error::Denied {
            kind: new.group_kind(),
            key: new.key(),
            reason,
        }));
    }
    let Some(node) = node_name(&caller.user).filter(|_| caller.access.nodes().is_some()) else {
        return Ok(());
    };
    let kind = new.group_kind();
    let of_node = matches!(kind.kind.as_str(), "CSINode" | "Lease" | "Node" | "NodeUsage");
    let is_own = !of_node || new.metadata.name == node;
    let fault = match (kind.group.as_str(), kind.kind.as_str()) {
        _ if !is_own => {
            Some(format!("is not allowed to modify what belongs to node {:?}", new.metadata.name))
        }
        ("", "Node") => node_fault(new, old),
        // Boxed, so that the future of any other write stays small.
        ("coordination.k8s.io", "Lease") => {
            Box::pin(version::lease_fault(&caller.objects, node)).await?
        }
        ("", "Pod") if old.is_none() => pod_fault(node, new),
        ("", "Pod") => {
            let Some(field) = old.and_then(|old| changed_metadata(new, old)) else { return Ok(()) };
            let (given, live) =
                (new.metadata.resource_version, old.and_then(|it| it.metadata.resource_version));
            if given.is_some() && given != live {
                // It must not be left to the store: by then, the pod may have the given version.
                let reason = format!("the {field} are those of another version");
                return Err(Failure::Objects(Error::Conflict { kind, key: new.key(), reason }));
            }
            Some(format!("cannot update {field} through pod status"))
        }
        ("", "PersistentVolumeClaim") if !old.is_some_and(|old| only_resizes(new, old)) => {
            Some("can only report that a volume was expanded".to_owned())
        }
        ("", "PersistentVolume") if !old.is_some_and(|old| only_releases(new, old)) => {
            Some(format!("can only remove the finalizer {ON_NODE:?}"))
        }
        _ => None,
    };
    match fault {
        None => Ok(()),
        Some(fault) => {
            let reason = format!("{} {fault}", caller.user.name);
            Err(Failure::Objects(Error::Denied { kind, key: new.key(), reason }))
        }
    }
}

/// The first field of a pod's metadata that differs. They decide who reaches the pod, how it is confined, and
/// whether it can be deleted.
fn changed_metadata(new: &Object, old: &Object) -> Option<&'static str> {
    let (new, old) = (&new.metadata, &old.metadata);
    [
        ("labels", new.labels != old.labels),
        ("annotations", new.annotations != old.annotations),
        ("finalizers", new.finalizers != old.finalizers),
    ]
    .into_iter()
    .find_map(|(field, differs)| differs.then_some(field))
}

/// Checks the fields that a node must not change on itself: they keep pods away from it, lead the traffic
/// of others to it, or could cause or prevent its deletion.
fn node_fault(new: &Object, old: Option<&Object>) -> Option<String> {
    let before = old.map(|old| &old.metadata.labels);
    let value = |key: &String| before.and_then(|labels| labels.get(key));
    let added = new.metadata.labels.iter().filter(|(key, now)| value(key) != Some(now));
    let removed = before.into_iter().flatten();
    let removed = removed.filter(|(key, _)| !new.metadata.labels.contains_key(*key));
    let changed = added.chain(removed).map(|(key, _)| key.as_str());
    let mut reserved: Vec<&str> = changed.filter(|key| is_reserved_label(key)).collect();
    reserved.sort_unstable();
    if !reserved.is_empty() {
        return Some(format!("is not allowed to modify labels: {}", reserved.join(", ")));
    }
    let blank = Metadata::default();
    let (now, before) = (&new.metadata, old.map_or(&blank, |old| &old.metadata));
    let differs = |field: &str| old.is_some_and(|old| new.pointer(field) != old.pointer(field));
    let is_unconfirmed = |node: &Metadata| node.annotations.contains_key(UNCONFIRMED);
    [
        // It would keep the StatefulSets of all nodes from starting.
        (UNCONFIRMED, is_unconfirmed(now) && !is_unconfirmed(before)),
        ("taints", differs("/spec/taints")),
        ("podCIDR", differs("/spec/podCIDR") || differs("/spec/podCIDRs")),
        ("ownerReferences", now.owner_references != before.owner_references),
        ("finalizers", now.finalizers != before.finalizers),
    ]
    .into_iter()
    .find_map(|(field, differs)| differs.then(|| format!("is not allowed to modify {field}")))
}

/// Whether only administrators may set this label of a node.
#[doc(hidden)]
#[must_use]
pub fn is_reserved_label(label: &str) -> bool {
    let Some((domain, _)) = label.split_once('/') else { return false };
    let within = |whole: &str| {
        domain.strip_suffix(whole).is_some_and(|rest| rest.is_empty() || rest.ends_with('.'))
    };
    (within("k8s.io") || within("kubernetes.io"))
        && !OWN_LABELS.contains(&label)
        && !OWN_DOMAINS.iter().any(|domain| within(domain))
}

/// A node may create only mirror pods, without references: it could read every object to which a pod
/// refers. An owner other than the node itself could not be deleted before the pod.
fn pod_fault(node: &str, pod: &Object) -> Option<String> {
    let spec = view::spec(pod);
    if !pod.metadata.annotations.contains_key(MIRROR) {
        return Some(format!("can only create mirror pods, with the annotation {MIRROR:?}"));
    }
    if spec.node_name() != Some(node) {
        return Some("can only create pods with spec.nodeName set to itself".to_owned());
    }
    let is_itself = |owner: &OwnerReference| {
        owner.kind == "Node" && owner.name == node && !owner.block_owner_deletion
    };
    if !pod.metadata.owner_references.iter().all(is_itself) {
        return Some("can only create pods with an owner reference set to itself".to_owned());
    }
    if !pod.metadata.finalizers.is_empty() {
        return Some("can not create pods with finalizers".to_owned());
    }
    let named = references(pod).into_iter().next().map(|(kind, _)| kind.kind);
    let accounts = [spec.service_account_name(), spec.service_account()];
    let account = accounts.into_iter().flatten().any(|name| !name.is_empty());
    let named = named.or_else(|| account.then(|| "ServiceAccount".to_owned()));
    let named = named.or_else(|| other_reference(spec).map(str::to_owned));
    named.map(|kind| format!("can not create pods that reference a {kind}"))
}

/// The kind of an object to which a pod refers in a way that [`references`] does not list.
fn other_reference(spec: PodSpec<'_>) -> Option<&'static str> {
    if spec.resource_claims().next().is_some() {
        return Some("ResourceClaim");
    }
    spec.volumes().find_map(|volume| {
        volume.projected().sources().find_map(of_projection).or_else(|| of_volume(volume))
    })
}

fn of_projection(source: VolumeProjection<'_>) -> Option<&'static str> {
    [
        ("ClusterTrustBundle", source.cluster_trust_bundle().is_set()),
        ("PodCertificateRequest", source.pod_certificate().is_set()),
        ("ServiceAccount", source.service_account_token().is_set()),
    ]
    .into_iter()
    .find_map(|(kind, is_named)| is_named.then_some(kind))
}

fn of_volume(volume: Volume<'_>) -> Option<&'static str> {
    [
        ("Secret", volume.azure_file().secret_name().is_some()),
        ("CSIDriver", volume.csi().is_set()),
        ("Endpoints", volume.glusterfs().endpoints().is_some()),
    ]
    .into_iter()
    .find_map(|(kind, is_named)| is_named.then_some(kind))
}

/// Whether the change of a claim concerns only the progress of its expansion.
fn only_resizes(new: &Object, old: &Object) -> bool {
    let rest = |claim: &Object| {
        let mut status = claim.body.get("status")?.as_object()?.clone();
        status.retain(|name, _| {
            !["allocatedResourceStatuses", "capacity", "conditions"].contains(&&**name)
        });
        Some(status)
    };
    rest(new) == rest(old)
        && changed_metadata(new, old).is_none()
        && new.metadata.owner_references == old.metadata.owner_references
}

/// Whether the change only removes the finalizer of a local volume.
fn only_releases(new: &Object, old: &Object) -> bool {
    let mut released = old.metadata.finalizers.clone();
    released.retain(|name| name != ON_NODE);
    let (new, old, bodies) = (&new.metadata, &old.metadata, new.body == old.body);
    bodies
        && (new.finalizers == released || new.finalizers == old.finalizers)
        && new.labels == old.labels
        && new.annotations == old.annotations
        && new.owner_references == old.owner_references
}

/// A node may request service account tokens only for its pods: each token must be bound to one.
pub(crate) async fn may_request_token(
    caller: &Caller,
    target: &Target<'_>,
    body: impl FnOnce() -> Result<Value, Failure>,
) -> Result<(), Failure> {
    if target.subresource.as_deref() != Some("token") {
        return Ok(());
    }
    let Some((node, nodes)) = node_name(&caller.user).zip(caller.access.nodes()) else {
        return Ok(());
    };
    let request = body()?;
    let text = |field: &str| {
        let pointer = format!("/spec/boundObjectRef/{field}");
        request.pointer(&pointer).and_then(Value::as_str).unwrap_or_default().to_owned()
    };
    let pod = ObjectKey::namespaced(target.namespace.clone().unwrap_or_default(), text("name"));
    let reason = if text("kind") != "Pod" || text("uid").is_empty() {
        "node requested token not bound to a pod with its uid"
    } else if !nodes.has_pod(node, &pod).await? {
        "node requested token bound to a pod scheduled on a different node"
    } else {
        return Ok(());
    };
    let key = ObjectKey {
        namespace: target.namespace.clone(),
        name: target.name.clone().unwrap_or_default(),
    };
    let (kind, reason) = (target.info.group_kind(), reason.to_owned());
    Err(Failure::Objects(Error::Denied { kind, key, reason }))
}
