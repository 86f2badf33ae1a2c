//! The merge keys of lists for `apply`.
//!
//! They are the `patchMergeKey` annotations of Kubernetes' published API.

use quorate_resources::MergeKeys;

pub(crate) const KEYS: MergeKeys = &[
    ("containers", &["name"]),
    ("initContainers", &["name"]),
    ("ephemeralContainers", &["name"]),
    ("env", &["name"]),
    ("ports", &["containerPort", "port"]),
    ("volumes", &["name"]),
    ("volumeMounts", &["mountPath"]),
    ("volumeDevices", &["devicePath"]),
    ("imagePullSecrets", &["name"]),
    ("hostAliases", &["ip"]),
];

/// The merge keys of webhook configurations, in which other programs fill in the certificates.
pub(crate) const WEBHOOKS: MergeKeys = &[("webhooks", &["name"]), ("matchConditions", &["name"])];
