//! The kinds that every cluster uses: most of the core group, deployments, leases and definitions.

use super::{SCALE, built_in, short, workload_kind};
use crate::{NodeUsage, column, default, types, validate};
use quorate_resources::pod::view;
use quorate_resources::{KindInfo, Object};
use quorate_types::name;
use serde_json::Value;

const POD_FIELDS: &[&str] = &[
    "spec.nodeName",
    "spec.restartPolicy",
    "spec.schedulerName",
    "spec.serviceAccountName",
    "spec.hostNetwork",
    "status.phase",
    "status.podIP",
    "status.nominatedNodeName",
];
const EVENT_FIELDS: &[&str] = &[
    "involvedObject.kind",
    "involvedObject.namespace",
    "involvedObject.name",
    "involvedObject.uid",
    "involvedObject.apiVersion",
    "involvedObject.resourceVersion",
    "involvedObject.fieldPath",
    "reason",
    "reportingComponent",
    "source",
    "type",
];

pub(super) fn kinds() -> Vec<KindInfo> {
    vec![
        KindInfo {
            short_names: short(&["ns"]),
            name_rule: name::check_dns_label,
            default: default::namespace,
            validate: |it, old| validate::namespace(it, old).into(),
            held: |object| {
                let finalizers = object.pointer("/spec/finalizers").and_then(Value::as_array);
                finalizers.is_some_and(|finalizers| !finalizers.is_empty())
            },
            columns: column::NAMESPACES,
            selectable: &["status.phase"],
            ..built_in::<types::Namespace>()
        },
        KindInfo {
            short_names: short(&["no"]),
            default: default::node,
            validate: |it, old| validate::node(it, old).into(),
            columns: column::node::COLUMNS,
            selectable: &["spec.unschedulable"],
            ..built_in::<types::Node>()
        },
        KindInfo {
            short_names: short(&["po"]),
            default: default::pod,
            validate: |it, old| validate::pod(it, old).into(),
            graceful_delete: pod_grace,
            columns: column::pod::COLUMNS,
            selectable: POD_FIELDS,
            ..workload_kind::<types::Pod>()
        },
        KindInfo {
            short_names: short(&["svc"]),
            name_rule: name::check_dns_label,
            default: default::service,
            validate: |it, old| validate::service(it, old).into(),
            columns: column::service::COLUMNS,
            selectable: &["spec.clusterIP", "spec.type"],
            ..workload_kind::<types::Service>()
        },
        KindInfo {
            short_names: short(&["ep"]),
            status: false,
            default: default::endpoints,
            validate: |it, old| validate::endpoints(it, old).into(),
            columns: column::service::ENDPOINTS,
            ..built_in::<types::Endpoints>()
        },
        KindInfo {
            short_names: short(&["cm"]),
            status: false,
            validate: |it, old| validate::config_map(it, old).into(),
            columns: column::CONFIG_MAPS,
            ..built_in::<types::ConfigMap>()
        },
        KindInfo {
            status: false,
            default: default::secret,
            validate: |it, old| validate::secret(it, old).into(),
            columns: column::SECRETS,
            selectable: &["type"],
            ..built_in::<types::Secret>()
        },
        KindInfo {
            short_names: short(&["ev"]),
            status: false,
            name_rule: validate::path_segment,
            validate: |it, old| validate::event(it, old).into(),
            columns: column::EVENTS,
            selectable: EVENT_FIELDS,
            ..built_in::<types::Event>()
        },
        KindInfo {
            short_names: short(&["deploy"]),
            default: default::deployment,
            validate: |it, old| validate::deployment(it, old).into(),
            columns: column::workload::DEPLOYMENTS,
            scale: Some(SCALE),
            ..workload_kind::<types::Deployment>()
        },
        KindInfo {
            short_names: short(&["rs"]),
            default: default::replica_set,
            validate: |it, old| validate::replica_set(it, old).into(),
            columns: column::workload::REPLICA_SETS,
            selectable: &["status.replicas"],
            scale: Some(SCALE),
            ..workload_kind::<types::ReplicaSet>()
        },
        KindInfo {
            status: false,
            default: default::endpoint_slice,
            validate: |it, old| validate::endpoint_slice(it, old).into(),
            columns: column::service::SLICES,
            ..built_in::<types::EndpointSlice>()
        },
        KindInfo {
            status: false,
            default: default::lease,
            validate: |it, old| validate::lease(it, old).into(),
            columns: column::LEASES,
            ..built_in::<types::Lease>()
        },
        KindInfo {
            status: false,
            validate: |it, old| validate::runtime_class(it, old).into(),
            columns: column::RUNTIME_CLASSES,
            ..built_in::<types::RuntimeClass>()
        },
        KindInfo {
            short_names: short(&["crd", "crds"]),
            default: default::definition,
            validate: |it, old| validate::definition(it, old).into(),
            categories: short(&["api-extensions"]),
            columns: column::NAME_AND_CREATION,
            ..built_in::<types::CustomResourceDefinition>()
        },
        KindInfo { status: false, columns: column::NODE_USAGES, ..KindInfo::of::<NodeUsage>() },
    ]
}

/// The grace period of a pod that a node agent has to stop: it has a node and has not ended.
fn pod_grace(pod: &Object) -> Option<i64> {
    if view::spec(pod).bound_node().is_none() || view::status(pod).has_ended() {
        return None;
    }
    let own = pod.pointer("/spec/terminationGracePeriodSeconds").and_then(Value::as_i64);
    Some(own.unwrap_or(default::GRACE_SECONDS))
}
