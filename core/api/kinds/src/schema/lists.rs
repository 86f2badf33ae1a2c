//! How the lists and maps of Kubernetes' types are merged.
//!
//! The data are the extensions `x-kubernetes-list-type`, `-list-map-keys`, `-map-type`, `-patch-strategy` and
//! `-patch-merge-key` of Kubernetes' published OpenAPI documents.

use quorate_resources::schema::Schemas;
use serde_json::{Value, json};

/// A list: schema, field, patch strategy, patch merge key, and for server-side apply either `set` or the keys
/// of its items.
type List = (&'static str, &'static str, &'static str, &'static str, &'static str);

/// The lists of each group.
const LISTS: &[(&str, &[List])] = &[
    (
        "io.k8s.api.core.v1",
        &[
            ("PodSpec", "containers", "merge", "name", "name"),
            ("PodSpec", "initContainers", "merge", "name", "name"),
            ("PodSpec", "ephemeralContainers", "merge", "name", "name"),
            ("PodSpec", "volumes", "merge,retainKeys", "name", "name"),
            ("PodSpec", "imagePullSecrets", "merge", "name", "name"),
            ("PodSpec", "hostAliases", "merge", "ip", "ip"),
            ("PodSpec", "resourceClaims", "merge,retainKeys", "name", "name"),
            ("PodSpec", "schedulingGates", "merge", "name", "name"),
            (
                "PodSpec",
                "topologySpreadConstraints",
                "merge",
                "topologyKey",
                "topologyKey,whenUnsatisfiable",
            ),
            ("PodStatus", "conditions", "merge", "type", "type"),
            ("PodStatus", "podIPs", "merge", "ip", "ip"),
            ("PodStatus", "hostIPs", "merge", "ip", ""),
            ("PodStatus", "resourceClaimStatuses", "merge,retainKeys", "name", "name"),
            ("Container", "env", "merge", "name", "name"),
            ("Container", "ports", "merge", "containerPort", "containerPort,protocol"),
            ("Container", "volumeMounts", "merge", "mountPath", "mountPath"),
            ("Container", "volumeDevices", "merge", "devicePath", "devicePath"),
            ("EphemeralContainer", "env", "merge", "name", "name"),
            ("EphemeralContainer", "ports", "merge", "containerPort", "containerPort,protocol"),
            ("EphemeralContainer", "volumeMounts", "merge", "mountPath", "mountPath"),
            ("EphemeralContainer", "volumeDevices", "merge", "devicePath", "devicePath"),
            ("ResourceRequirements", "claims", "", "", "name"),
            ("NodeSpec", "podCIDRs", "merge", "", "set"),
            ("NodeStatus", "addresses", "merge", "type", "type"),
            ("NodeStatus", "conditions", "merge", "type", "type"),
            ("NamespaceStatus", "conditions", "merge", "type", "type"),
            ("ServiceAccount", "secrets", "merge", "name", "name"),
            ("ServiceSpec", "ports", "merge", "port", "port,protocol"),
            ("ServiceStatus", "conditions", "merge", "type", "type"),
            ("PersistentVolumeClaimStatus", "conditions", "merge", "type", "type"),
            ("ReplicationControllerStatus", "conditions", "merge", "type", "type"),
        ],
    ),
    (
        "io.k8s.api.admissionregistration.v1",
        &[
            ("MutatingWebhookConfiguration", "webhooks", "merge", "name", "name"),
            ("ValidatingWebhookConfiguration", "webhooks", "merge", "name", "name"),
            ("MutatingWebhook", "matchConditions", "merge", "name", "name"),
            ("ValidatingWebhook", "matchConditions", "merge", "name", "name"),
            ("ValidatingAdmissionPolicySpec", "matchConditions", "merge", "name", "name"),
            ("ValidatingAdmissionPolicySpec", "variables", "merge", "name", "name"),
        ],
    ),
    (
        "io.k8s.api.certificates.v1",
        &[("CertificateSigningRequestStatus", "conditions", "", "", "type")],
    ),
    (
        "io.k8s.api.apps.v1",
        &[
            ("DeploymentStatus", "conditions", "merge", "type", "type"),
            ("ReplicaSetStatus", "conditions", "merge", "type", "type"),
            ("DaemonSetStatus", "conditions", "merge", "type", "type"),
            ("StatefulSetStatus", "conditions", "merge", "type", "type"),
        ],
    ),
    (
        "io.k8s.api.batch.v1",
        &[
            ("JobStatus", "conditions", "merge", "type", ""),
            ("UncountedTerminatedPods", "succeeded", "", "", "set"),
            ("UncountedTerminatedPods", "failed", "", "", "set"),
            ("PodFailurePolicyOnExitCodesRequirement", "values", "", "", "set"),
        ],
    ),
    (
        "io.k8s.api.policy.v1",
        &[("PodDisruptionBudgetStatus", "conditions", "merge", "type", "type")],
    ),
    (
        "io.k8s.api.autoscaling.v2",
        &[("HorizontalPodAutoscalerStatus", "conditions", "merge", "type", "type")],
    ),
    ("io.k8s.api.discovery.v1", &[("Endpoint", "addresses", "", "", "set")]),
    (
        "io.k8s.apimachinery.pkg.apis.meta.v1",
        &[
            ("ObjectMeta", "finalizers", "merge", "", "set"),
            ("ObjectMeta", "ownerReferences", "merge", "uid", "uid"),
        ],
    ),
];

/// Objects for which a strategic merge patch keeps only the fields in the patch.
const RETAINED: &[(&str, &str)] = &[("io.k8s.api.apps.v1.DeploymentSpec", "strategy")];
/// Selectors that a strategic merge patch replaces as a whole.
const REPLACED: &[(&str, &str)] = &[("io.k8s.api.policy.v1.PodDisruptionBudgetSpec", "selector")];

/// Types that server-side apply treats as a single value.
const ATOMIC_TYPES: &[&str] = &[
    "io.k8s.apimachinery.pkg.apis.meta.v1.LabelSelector",
    "io.k8s.apimachinery.pkg.apis.meta.v1.OwnerReference",
    "io.k8s.api.core.v1.ConfigMapKeySelector",
    "io.k8s.api.core.v1.LocalObjectReference",
    "io.k8s.api.core.v1.NodeSelector",
    "io.k8s.api.core.v1.NodeSelectorTerm",
    "io.k8s.api.core.v1.ObjectFieldSelector",
    "io.k8s.api.core.v1.ObjectReference",
    "io.k8s.api.core.v1.ResourceFieldSelector",
    "io.k8s.api.core.v1.SecretKeySelector",
    "io.k8s.api.core.v1.SecretReference",
    "io.k8s.api.core.v1.TypedLocalObjectReference",
    "io.k8s.api.rbac.v1.RoleRef",
    "io.k8s.api.rbac.v1.Subject",
    "io.k8s.api.core.v1.ScopeSelector",
    "io.k8s.api.networking.v1.ServiceBackendPort",
];

/// Fields that server-side apply treats as a single value.
const ATOMIC_FIELDS: &[(&str, &str)] = &[
    ("io.k8s.api.core.v1.PodSpec", "nodeSelector"),
    ("io.k8s.api.core.v1.ServiceSpec", "selector"),
    ("io.k8s.api.core.v1.ReplicationControllerSpec", "selector"),
];

/// Default values of list keys.
const KEY_DEFAULTS: &[(&str, &str, &str)] = &[
    ("io.k8s.api.core.v1.ContainerPort", "protocol", "TCP"),
    ("io.k8s.api.core.v1.ServicePort", "protocol", "TCP"),
];

/// Adds the extensions to the schemas.
pub(super) fn annotate(schemas: &mut Schemas) {
    for (group, lists) in LISTS {
        for (schema, field, strategy, merge_key, list) in *lists {
            let schema = format!("{group}.{schema}");
            annotate_list(schemas, &schema, field, strategy, merge_key, list);
        }
    }
    for (schema, field) in RETAINED {
        set(schemas, schema, field, "x-kubernetes-patch-strategy", json!("retainKeys"));
    }
    for (schema, field) in REPLACED {
        set(schemas, schema, field, "x-kubernetes-patch-strategy", json!("replace"));
    }
    for (schema, field) in ATOMIC_FIELDS {
        set(schemas, schema, field, "x-kubernetes-map-type", json!("atomic"));
    }
    for name in ATOMIC_TYPES {
        if let Some(schema) = schemas.component_mut(name) {
            schema["x-kubernetes-map-type"] = json!("atomic");
        }
    }
    for (schema, field, value) in KEY_DEFAULTS {
        set(schemas, schema, field, "default", json!(value));
    }
}

fn annotate_list(
    schemas: &mut Schemas,
    schema: &str,
    field: &str,
    strategy: &str,
    merge_key: &str,
    list: &str,
) {
    if !strategy.is_empty() {
        set(schemas, schema, field, "x-kubernetes-patch-strategy", json!(strategy));
    }
    if !merge_key.is_empty() {
        set(schemas, schema, field, "x-kubernetes-patch-merge-key", json!(merge_key));
    }
    match list {
        "" => {}
        "set" => set(schemas, schema, field, "x-kubernetes-list-type", json!("set")),
        keys => {
            let keys: Vec<&str> = keys.split(',').collect();
            set(schemas, schema, field, "x-kubernetes-list-type", json!("map"));
            set(schemas, schema, field, "x-kubernetes-list-map-keys", json!(keys));
        }
    }
}

/// Fields that the types do not have in this version are ignored.
fn set(schemas: &mut Schemas, schema: &str, field: &str, extension: &str, value: Value) {
    let schema = schemas.component_mut(schema);
    let field = schema
        .and_then(|schema| schema.get_mut("properties"))
        .and_then(|fields| fields.get_mut(field));
    if let Some(Value::Object(node)) = field {
        node.insert(extension.to_owned(), value);
    }
}
