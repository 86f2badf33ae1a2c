//! The OpenAPI schemas of the built-in kinds, with the extensions of Kubernetes' published documents: how
//! lists are merged, and the group, version and kind of a schema.
//!
//! Types and descriptions come from `k8s-openapi`, which takes them from the published documents. The
//! extensions of lists come from `quorate-resources`.

use crate::{NodeUsage, types};
use k8s_openapi::api::{authentication, authorization, autoscaling, events};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{DeleteOptions, ListMeta, Patch, Status};
use quorate_resources::schema::{REFERENCE, Schemas, annotate_lists};
use quorate_resources::{GroupKind, Kind};
use schemars::generate::SchemaSettings;
use schemars::{JsonSchema, SchemaGenerator};
use serde_json::{Map, Value, json};
use std::sync::LazyLock;

/// The schemas of all built-in kinds, and of related requests and responses. They are generated once per
/// process.
#[must_use]
pub fn schemas() -> Schemas {
    static SCHEMAS: LazyLock<Schemas> = LazyLock::new(generate);
    SCHEMAS.clone()
}

fn generate() -> Schemas {
    let settings = SchemaSettings::openapi3().with(|settings| {
        settings.definitions_path = REFERENCE.trim_start_matches('#').into();
    });
    let mut generator = SchemaGenerator::new(settings);
    let mut kinds = Vec::new();
    let found = &mut generator;
    add::<types::Namespace>(found, &mut kinds);
    add::<types::Node>(found, &mut kinds);
    add::<types::Pod>(found, &mut kinds);
    add::<types::Service>(found, &mut kinds);
    add::<types::Endpoints>(found, &mut kinds);
    add::<types::ConfigMap>(found, &mut kinds);
    add::<types::Secret>(found, &mut kinds);
    add::<types::Event>(found, &mut kinds);
    add::<types::Deployment>(found, &mut kinds);
    add::<types::ReplicaSet>(found, &mut kinds);
    add::<types::EndpointSlice>(found, &mut kinds);
    add::<types::Lease>(found, &mut kinds);
    add::<types::RuntimeClass>(found, &mut kinds);
    add::<types::ServiceAccount>(found, &mut kinds);
    add::<types::Role>(found, &mut kinds);
    add::<types::RoleBinding>(found, &mut kinds);
    add::<types::ClusterRole>(found, &mut kinds);
    add::<types::ClusterRoleBinding>(found, &mut kinds);
    add::<types::CustomResourceDefinition>(found, &mut kinds);
    workloads(found, &mut kinds);
    stored(found, &mut kinds);
    admission(found, &mut kinds);
    let others = older(found);
    found.subschema_for::<DeleteOptions>();
    found.subschema_for::<ListMeta>();
    found.subschema_for::<Patch>();
    found.subschema_for::<Status>();
    collect(generator.take_definitions(false), &kinds, &others)
}

/// Kinds in API versions other than the stored one, and reviews, which are not stored.
fn older(found: &mut SchemaGenerator) -> Vec<Root> {
    let mut kinds = Vec::new();
    add::<autoscaling::v1::HorizontalPodAutoscaler>(found, &mut kinds);
    add::<events::v1::Event>(found, &mut kinds);
    add::<authentication::v1::SelfSubjectReview>(found, &mut kinds);
    add::<authentication::v1::TokenReview>(found, &mut kinds);
    add::<authorization::v1::LocalSubjectAccessReview>(found, &mut kinds);
    add::<authorization::v1::SelfSubjectAccessReview>(found, &mut kinds);
    add::<authorization::v1::SelfSubjectRulesReview>(found, &mut kinds);
    add::<authorization::v1::SubjectAccessReview>(found, &mut kinds);
    kinds
}

/// Workloads other than deployments, and the kinds that restrict them.
fn workloads(found: &mut SchemaGenerator, kinds: &mut Vec<Root>) {
    add::<types::Job>(found, kinds);
    add::<types::CronJob>(found, kinds);
    add::<types::DaemonSet>(found, kinds);
    add::<types::StatefulSet>(found, kinds);
    add::<types::ControllerRevision>(found, kinds);
    add::<types::PodDisruptionBudget>(found, kinds);
    add::<types::HorizontalPodAutoscaler>(found, kinds);
    add::<types::PriorityClass>(found, kinds);
    add::<types::ResourceQuota>(found, kinds);
    add::<types::LimitRange>(found, kinds);
    add::<types::PersistentVolumeClaim>(found, kinds);
    add::<types::PersistentVolume>(found, kinds);
    add::<types::StorageClass>(found, kinds);
}

/// Kinds that are only stored, for other programs.
fn stored(found: &mut SchemaGenerator, kinds: &mut Vec<Root>) {
    add::<types::Ingress>(found, kinds);
    add::<types::IngressClass>(found, kinds);
    add::<types::NetworkPolicy>(found, kinds);
    add::<types::ReplicationController>(found, kinds);
    add::<types::PodTemplate>(found, kinds);
    add::<types::CSIDriver>(found, kinds);
    add::<types::CSINode>(found, kinds);
    add::<types::CSIStorageCapacity>(found, kinds);
    add::<types::VolumeAttachment>(found, kinds);
    add::<types::FlowSchema>(found, kinds);
    add::<types::PriorityLevelConfiguration>(found, kinds);
    add::<types::VolumeAttributesClass>(found, kinds);
    add::<types::ServiceCIDR>(found, kinds);
    add::<types::IPAddress>(found, kinds);
    add::<types::DeviceClass>(found, kinds);
    add::<types::ResourceClaim>(found, kinds);
    add::<types::ResourceClaimTemplate>(found, kinds);
    add::<types::ResourceSlice>(found, kinds);
}

/// Kinds that take part in admission.
fn admission(found: &mut SchemaGenerator, kinds: &mut Vec<Root>) {
    add::<types::MutatingWebhookConfiguration>(found, kinds);
    add::<types::ValidatingWebhookConfiguration>(found, kinds);
    add::<types::MutatingAdmissionPolicy>(found, kinds);
    add::<types::MutatingAdmissionPolicyBinding>(found, kinds);
    add::<types::ValidatingAdmissionPolicy>(found, kinds);
    add::<types::ValidatingAdmissionPolicyBinding>(found, kinds);
    add::<types::CertificateSigningRequest>(found, kinds);
    add::<types::APIService>(found, kinds);
}

/// The schema of a value of any type.
const ANY: &str = "io.k8s.apiextensions-apiserver.pkg.apis.apiextensions.v1.JSON";

/// A kind, its version, and the name of its schema.
struct Root {
    kind: GroupKind,
    version: &'static str,
    name: String,
}

fn add<K: Kind + JsonSchema>(generator: &mut SchemaGenerator, kinds: &mut Vec<Root>) {
    generator.subschema_for::<K>();
    let name = K::schema_name().into_owned();
    kinds.push(Root { kind: K::group_kind(), version: K::VERSION, name });
}

fn collect(definitions: Map<String, Value>, kinds: &[Root], others: &[Root]) -> Schemas {
    let mut schemas = Schemas::new();
    for (name, mut schema) in definitions {
        tidy(&mut schema);
        schemas.add(name, schema);
    }
    let usage = Root {
        kind: NodeUsage::group_kind(),
        version: NodeUsage::VERSION,
        name: "dev.quorate.v1.NodeUsage".to_owned(),
    };
    schemas.add(usage.name.clone(), crate::usage::schema());
    let own = [usage];
    for root in kinds.iter().chain(others).chain(&own) {
        if let Some(schema) = schemas.component_mut(&root.name) {
            schema["x-kubernetes-group-version-kind"] = json!([
                { "group": root.kind.group, "version": root.version, "kind": root.kind.kind },
            ]);
            // The Rust types require metadata everywhere, Kubernetes only of an Event of the core group.
            if root.kind != GroupKind::new("", "Event")
                && let Some(fields) = schema.as_object_mut()
                && let Some(Value::Array(mut required)) = fields.remove("required")
            {
                required.retain(|name| name != "metadata");
                fields.extend(
                    (!required.is_empty()).then(|| ("required".to_owned(), required.into())),
                );
            }
        }
    }
    for root in kinds.iter().chain(&own) {
        schemas.root(root.kind.clone(), root.name.clone());
    }
    // This schema has to allow values of any type.
    if let Some(Value::Object(any)) = schemas.component_mut(ANY) {
        any.remove("type");
    }
    annotate_lists(&mut schemas);
    schemas
}

/// Wraps references that have other fields beside them in `allOf`, as the published documents do.
fn tidy(schema: &mut Value) {
    match schema {
        Value::Object(fields) => {
            fields.values_mut().for_each(tidy);
            // The schema of JSON schemas has a field named `$ref`, which is an object.
            if fields.len() > 1
                && fields.get("$ref").is_some_and(Value::is_string)
                && let Some(reference) = fields.remove("$ref")
            {
                fields.insert("allOf".to_owned(), json!([{ "$ref": reference }]));
            }
        }
        Value::Array(items) => items.iter_mut().for_each(tidy),
        _ => {}
    }
}

#[cfg(test)]
mod tests;
