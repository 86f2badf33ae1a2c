//! Annotations and finalizers of claims and volumes, with Kubernetes' names. Schedulers and provisioners read
//! and write them too.

/// On a claim whose volume refers back to it.
pub(super) const BIND_COMPLETED: &str = "pv.kubernetes.io/bind-completed";
/// On a claim whose volume was chosen automatically, and on a volume that was chosen so.
pub(super) const BOUND_BY_CONTROLLER: &str = "pv.kubernetes.io/bound-by-controller";
/// On a volume: the provisioner that has created it and will delete it.
pub(super) const PROVISIONED_BY: &str = "pv.kubernetes.io/provisioned-by";
/// On a claim: the provisioner that has to create its volume.
pub(super) const PROVISIONER: &str = "volume.kubernetes.io/storage-provisioner";
/// The same for older provisioners.
pub(super) const BETA_PROVISIONER: &str = "volume.beta.kubernetes.io/storage-provisioner";
/// On a claim: the node from which its volume has to be accessible.
pub(super) const SELECTED_NODE: &str = "volume.kubernetes.io/selected-node";

/// Protects a claim while pods use it.
pub(super) const CLAIM_IN_USE: &str = "kubernetes.io/pvc-protection";
/// Protects a volume while a claim is bound to it.
pub(super) const VOLUME_IN_USE: &str = "kubernetes.io/pv-protection";
/// Keeps a volume until its node has removed the directory. Node agents know this name too.
pub(super) const ON_NODE: &str = "quorate.dev/local-volume";
/// On a local volume with which a container has run. Node agents then do not create its directory again.
pub(super) const USED: &str = "quorate.dev/local-volume-used";
