//! Chooses the volume that a claim is bound to. Pure.

use quorate_kinds::{
    Node, PersistentVolume, PersistentVolumeClaim, is_volume_reserved, selects_node, storage_class,
    volume_fits, volume_preference,
};
use quorate_reconcile::{Snapshot, index};
use quorate_resources::{Object, Typed};

/// The volumes that a claim may be bound to: those reserved for it, and the free ones of its class.
pub(super) fn candidates(snapshot: &Snapshot, claim: &Object) -> Vec<Typed<PersistentVolume>> {
    let namespace = claim.metadata.namespace.as_deref().unwrap_or_default();
    let own = index::claim_key(namespace, &claim.metadata.name);
    let class = index::class_key(storage_class(claim).unwrap_or_default());
    let with = |key: &String| snapshot.by::<PersistentVolume>(index::VOLUME, key);
    [own, class].iter().flat_map(with).collect()
}

/// The smallest volume that satisfies the claim. A volume reserved for the claim comes first.
pub(super) fn choose(
    claim: &Typed<PersistentVolumeClaim>,
    volumes: impl Iterator<Item = Typed<PersistentVolume>>,
) -> Option<Typed<PersistentVolume>> {
    volumes.filter(|volume| volume_fits(claim, volume)).min_by_key(volume_preference)
}

/// The volume that is reserved for the claim.
pub(super) fn reserved(
    claim: &Typed<PersistentVolumeClaim>,
    mut volumes: impl Iterator<Item = Typed<PersistentVolume>>,
) -> Option<Typed<PersistentVolume>> {
    volumes.find(|volume| is_volume_reserved(volume) && volume_fits(claim, volume))
}

/// Whether the volume is accessible from the node.
pub(super) fn is_reachable(volume: &PersistentVolume, node: &Typed<Node>) -> bool {
    let affinity = volume.spec.as_ref().and_then(|spec| spec.node_affinity.as_ref());
    let metadata = &node.object.metadata;
    affinity
        .and_then(|affinity| affinity.required.as_ref())
        .is_none_or(|required| selects_node(required, &metadata.name, &metadata.labels))
}
