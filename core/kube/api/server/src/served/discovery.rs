//! Discovery: the served groups and resources, as separate lists and aggregated. Both are derived from one
//! table.

use crate::protocol::request::targets;
use crate::protocol::response::{Reply, reply};
use crate::protocol::served_version;
use crate::served::openapi::Document;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use hyper::header::{CONTENT_TYPE, HeaderValue, VARY};
use quorate_kinds::NodeUsage;
use quorate_resources::custom::version_rank;
use quorate_resources::{Kind, KindInfo, Registry};
use ring::digest::{SHA256, digest};
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::OnceLock;

const ALL_VERBS: &[&str] =
    &["create", "delete", "deletecollection", "get", "list", "patch", "update", "watch"];
const NAMESPACE_VERBS: &[&str] = &["create", "delete", "get", "list", "patch", "update", "watch"];
const PART_VERBS: &[&str] = &["get", "patch", "update"];
const CREATE: &[&str] = &["create"];
const STREAM_VERBS: &[&str] = &["create", "get"];
const PROXY_VERBS: &[&str] = &["create", "delete", "get", "patch", "update"];

/// A resource.
#[derive(Clone, Debug, Default)]
struct Resource {
    name: String,
    singular: String,
    kind: String,
    namespaced: bool,
    verbs: &'static [&'static str],
    short_names: Vec<String>,
    categories: Vec<String>,
    parts: Vec<Part>,
    /// The `group/version/kind` in which its objects are stored, if they are.
    stored: Option<String>,
}

/// A subresource. Group, version and kind are those of its objects.
#[derive(Clone, Debug)]
struct Part {
    name: &'static str,
    group: String,
    version: String,
    kind: String,
    verbs: &'static [&'static str],
}

/// Resources by group and version.
type Table = BTreeMap<(String, String), Vec<Resource>>;

fn table(registry: &Registry) -> Table {
    table_of(registry, |_| true)
}

/// A table that may lack the kinds of other groups than the wanted ones.
fn table_of(registry: &Registry, is_wanted: impl Fn(&str) -> bool) -> Table {
    let mut table = Table::new();
    for (group, version, info) in served_version::listed(registry).filter(|it| is_wanted(it.0)) {
        let key = (group.to_owned(), version.to_owned());
        table.entry(key).or_default().push(resource(info, group, version));
    }
    for review in targets::REVIEWS {
        let key = (review.group.to_owned(), "v1".to_owned());
        table.entry(key).or_default().push(of_review(review));
    }
    if serves_usage(registry) {
        let key = (targets::USAGE_GROUP.to_owned(), targets::USAGE_VERSION.to_owned());
        table.insert(key, vec![of_usage("nodes", "NodeMetrics"), of_usage("pods", "PodMetrics")]);
    }
    if let Some(core) = table.get_mut(&(String::new(), "v1".to_owned())) {
        core.extend([of_components(), of_bindings()]);
    }
    for resources in table.values_mut() {
        resources.sort_by(|a, b| a.name.cmp(&b.name));
    }
    table
}

/// A kind in one of its versions.
fn resource(info: &KindInfo, group: &str, version: &str) -> Resource {
    let is_namespace = info.group.is_empty() && info.kind == "Namespace";
    Resource {
        name: info.plural.clone(),
        singular: info.singular(),
        kind: info.kind.clone(),
        namespaced: info.namespaced,
        verbs: if is_namespace { NAMESPACE_VERBS } else { ALL_VERBS },
        short_names: info.short_names.clone(),
        categories: info.categories.clone(),
        parts: parts(info.in_version(version), group, version),
        stored: Some(format!("{}/{}/{}", info.group, info.version, info.kind)),
    }
}

fn of_review(review: &targets::Review) -> Resource {
    Resource {
        name: review.plural.to_owned(),
        singular: review.kind.to_lowercase(),
        kind: review.kind.to_owned(),
        namespaced: review.namespaced,
        verbs: CREATE,
        ..Resource::default()
    }
}

fn of_usage(plural: &str, kind: &str) -> Resource {
    Resource {
        name: plural.to_owned(),
        kind: kind.to_owned(),
        namespaced: kind == "PodMetrics",
        verbs: &["get", "list"],
        ..Resource::default()
    }
}

fn of_bindings() -> Resource {
    of_review(&targets::Review { group: "", plural: "bindings", kind: "Binding", namespaced: true })
}

fn of_components() -> Resource {
    Resource {
        name: targets::COMPONENT_PLURAL.to_owned(),
        singular: targets::COMPONENT_KIND.to_lowercase(),
        kind: targets::COMPONENT_KIND.to_owned(),
        verbs: &["get", "list"],
        short_names: vec!["cs".to_owned()],
        ..Resource::default()
    }
}

fn parts(info: &KindInfo, group: &str, version: &str) -> Vec<Part> {
    let part = |name, group: &str, version: &str, kind: &str, verbs| Part {
        name,
        group: group.to_owned(),
        version: version.to_owned(),
        kind: kind.to_owned(),
        verbs,
    };
    let own = |name, verbs| part(name, group, version, &info.kind, verbs);
    let mut parts = match (info.group.as_str(), info.kind.as_str()) {
        ("", "Pod") => vec![
            part("attach", "", "v1", "PodAttachOptions", STREAM_VERBS),
            part("binding", "", "v1", "Binding", CREATE),
            own("ephemeralcontainers", PART_VERBS),
            part("eviction", "policy", "v1", "Eviction", CREATE),
            part("exec", "", "v1", "PodExecOptions", STREAM_VERBS),
            part("log", "", "v1", "Pod", &["get"]),
            part("portforward", "", "v1", "PodPortForwardOptions", STREAM_VERBS),
            part("proxy", "", "v1", "PodProxyOptions", PROXY_VERBS),
            own("resize", PART_VERBS),
        ],
        ("", "Node") => vec![part("proxy", "", "v1", "NodeProxyOptions", &["get"])],
        ("", "Service") => vec![part("proxy", "", "v1", "ServiceProxyOptions", PROXY_VERBS)],
        ("", "ServiceAccount") => {
            vec![part("token", "authentication.k8s.io", "v1", "TokenRequest", CREATE)]
        }
        ("", "Namespace") => vec![own("finalize", &["update"])],
        ("certificates.k8s.io", "CertificateSigningRequest") => vec![own("approval", PART_VERBS)],
        _ => Vec::new(),
    };
    if info.scale.is_some() {
        parts.push(part("scale", "autoscaling", "v1", "Scale", PART_VERBS));
    }
    if info.status {
        // Kubernetes lists it first for custom kinds, and sorts the subresources of the others.
        let at = if info.is_defined() { 0 } else { parts.len() };
        parts.insert(at, own("status", PART_VERBS));
    }
    parts
}

/// `/`: the paths of the API.
pub(crate) fn root(registry: &Registry) -> Value {
    let fixed =
        "/api /apis /healthz /livez /metrics /openapi/v2 /openapi/v3 /readyz /statusz /version";
    let mut paths: BTreeSet<String> = fixed.split(' ').map(str::to_owned).collect();
    for (group, version) in table(registry).into_keys() {
        let prefix = if group.is_empty() { "/api".to_owned() } else { format!("/apis/{group}") };
        paths.extend([format!("{prefix}/{version}"), prefix]);
    }
    json!({ "paths": paths })
}

/// `/api`.
pub(crate) fn core() -> Value {
    json!({
        "kind": "APIVersions", "versions": ["v1"],
        "serverAddressByClientCIDRs": [],
    })
}

/// `/apis`.
pub(crate) fn groups(registry: &Registry) -> Value {
    let table = table(registry);
    let groups: Vec<Value> =
        names(&table).into_iter().map(|name| group_value(&table, name)).collect();
    json!({ "kind": "APIGroupList", "apiVersion": "v1", "groups": groups })
}

/// `/apis/<group>`.
pub(crate) fn group(registry: &Registry, name: &str) -> Option<Value> {
    let table = table_of(registry, |group| group == name);
    names(&table).contains(&name).then(|| {
        let mut group = group_value(&table, name);
        group["kind"] = json!("APIGroup");
        group["apiVersion"] = json!("v1");
        group
    })
}

/// The named groups. If several have a resource of the same name, clients take the first one, so those of Kubernetes
/// precede those of applications: `kubectl delete jobs` must not delete other objects because their kind was added.
fn names(table: &Table) -> Vec<&str> {
    let mut names: Vec<&str> =
        table.keys().map(|(group, _)| group.as_str()).filter(|group| !group.is_empty()).collect();
    names.dedup();
    names.sort_by_key(|group| group.contains('.') && !group.ends_with(".k8s.io"));
    names
}

/// The versions of a group, the preferred one first.
fn versions<'t>(table: &'t Table, name: &str) -> Vec<(&'t str, &'t [Resource])> {
    let own = table.iter().filter(|((group, _), _)| group == name);
    let mut versions: Vec<(&str, &[Resource])> =
        own.map(|((_, version), resources)| (version.as_str(), resources.as_slice())).collect();
    versions.sort_by_key(|(version, _)| std::cmp::Reverse(version_rank(version)));
    versions
}

fn group_value(table: &Table, name: &str) -> Value {
    let versions: Vec<Value> = versions(table, name)
        .into_iter()
        .map(|(version, _)| {
            json!({ "groupVersion": format!("{name}/{version}"), "version": version })
        })
        .collect();
    json!({ "name": name, "versions": versions, "preferredVersion": versions.first() })
}

/// `/api/<version>` and `/apis/<group>/<version>`.
pub(crate) fn resources(registry: &Registry, group: &str, version: &str) -> Option<Value> {
    let table = table_of(registry, |name| name == group);
    let resources = table.get(&(group.to_owned(), version.to_owned()))?;
    let group_version =
        if group.is_empty() { version.to_owned() } else { format!("{group}/{version}") };
    let list: Vec<Value> = resources.iter().flat_map(plain).collect();
    Some(json!({
        "kind": "APIResourceList", "apiVersion": "v1",
        "groupVersion": group_version, "resources": list,
    }))
}

fn plain(resource: &Resource) -> Vec<Value> {
    let mut own = json!({
        "name": resource.name, "singularName": resource.singular, "kind": resource.kind,
        "namespaced": resource.namespaced, "verbs": resource.verbs,
    });
    if !resource.short_names.is_empty() {
        own["shortNames"] = json!(resource.short_names);
    }
    if !resource.categories.is_empty() {
        own["categories"] = json!(resource.categories);
    }
    // By its change, programs that migrate stored objects learn that they have work to do.
    if let Some(stored) = &resource.stored {
        let hash = digest(&SHA256, stored.as_bytes());
        own["storageVersionHash"] = json!(STANDARD.encode(&hash.as_ref()[..8]));
    }
    let parts = resource.parts.iter().map(|part| {
        json!({
            "name": format!("{}/{}", resource.name, part.name), "singularName": "",
            "namespaced": resource.namespaced, "kind": part.kind, "group": part.group,
            "version": part.version, "verbs": part.verbs,
        })
    });
    std::iter::once(own).chain(parts).collect()
}

/// The aggregated discovery documents, which nearly every client asks for first. Each is generated once.
#[derive(Debug, Default)]
pub(crate) struct Aggregated([[OnceLock<Document>; 2]; 2]);

impl Aggregated {
    /// That of `/api` or `/apis`; without a body if `cached` is its entity tag.
    pub(crate) fn reply(
        &self,
        registry: &Registry,
        core: bool,
        version: &str,
        cached: Option<u64>,
    ) -> Reply {
        let document = self.0[usize::from(core)][usize::from(version == "v2")]
            .get_or_init(|| Document::new(aggregated(registry, core, version).to_string()));
        let mut reply =
            reply::tagged("application/json", document.bytes.clone(), document.tag, cached);
        let media_type =
            format!("application/json;g=apidiscovery.k8s.io;v={version};as=APIGroupDiscoveryList");
        if let Ok(value) = HeaderValue::from_str(&media_type) {
            reply.headers_mut().insert(CONTENT_TYPE, value);
        }
        reply.headers_mut().insert(VARY, HeaderValue::from_static("Accept"));
        reply
    }
}

fn aggregated(registry: &Registry, core: bool, version: &str) -> Value {
    let table = table(registry);
    let wanted = if core { vec![""] } else { names(&table) };
    let items: Vec<Value> = wanted.into_iter().map(|name| aggregated_group(&table, name)).collect();
    json!({
        "kind": "APIGroupDiscoveryList", "apiVersion": format!("apidiscovery.k8s.io/{version}"),
        "metadata": {}, "items": items,
    })
}

fn aggregated_group(table: &Table, name: &str) -> Value {
    let versions: Vec<Value> = versions(table, name)
        .into_iter()
        .map(|(version, resources)| {
            let resources: Vec<Value> =
                resources.iter().map(|it| aggregated_resource(name, version, it)).collect();
            json!({ "version": version, "resources": resources, "freshness": "Current" })
        })
        .collect();
    let metadata = if name.is_empty() { json!({}) } else { json!({ "name": name }) };
    json!({ "metadata": metadata, "versions": versions })
}

fn aggregated_resource(group: &str, version: &str, resource: &Resource) -> Value {
    let parts: Vec<Value> = resource
        .parts
        .iter()
        .map(|part| {
            json!({
                "subresource": part.name, "verbs": part.verbs,
                "responseKind": { "group": part.group, "version": part.version, "kind": part.kind },
            })
        })
        .collect();
    let mut value = json!({
        "resource": resource.name, "singularResource": resource.singular,
        "responseKind": { "group": group, "version": version, "kind": resource.kind },
        "scope": if resource.namespaced { "Namespaced" } else { "Cluster" },
        "verbs": resource.verbs,
    });
    if !resource.short_names.is_empty() {
        value["shortNames"] = json!(resource.short_names);
    }
    if !resource.categories.is_empty() {
        value["categories"] = json!(resource.categories);
    }
    if !parts.is_empty() {
        value["subresources"] = json!(parts);
    }
    value
}

/// Whether the group of resource usage is available.
pub(crate) fn serves_usage(registry: &Registry) -> bool {
    registry.kind(&NodeUsage::group_kind()).is_some()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stable_versions_come_first_and_newer_ones_before_older_ones() {
        let mut versions = ["next", "v1alpha3", "v1", "v2beta1", "v10", "v2", "v2beta2"];
        versions.sort_by_key(|version| std::cmp::Reverse(version_rank(version)));
        assert_eq!(versions, ["v10", "v2", "v1", "v2beta2", "v2beta1", "v1alpha3", "next"]);
    }

    #[test]
    fn built_in_names_take_precedence_over_custom_ones() {
        let mut registry = quorate_kinds::registry();
        let mut job = registry.by_name("jobs").unwrap().clone();
        job.group = "acme.example".to_owned();
        registry.register(job).unwrap();
        let groups = groups(&registry);
        let groups = groups["groups"].as_array().unwrap();
        let place = |name: &str| groups.iter().position(|group| group["name"] == name).unwrap();
        assert!(place("batch") < place("acme.example"));
        assert!(place("storage.k8s.io") < place("acme.example"));
    }

    #[test]
    fn stored_resources_have_the_hash_that_kubernetes_gives_them() {
        let core = resources(&quorate_kinds::registry(), "", "v1").unwrap();
        let hash = |name: &str| {
            let mut all = core["resources"].as_array().unwrap().iter();
            all.find(|it| it["name"] == name).unwrap()["storageVersionHash"].as_str()
        };
        assert_eq!(
            ["pods", "pods/status", "bindings"].map(hash),
            [Some("xPOwRZ+Yhw8="), None, None]
        );
    }

    #[test]
    fn a_definition_chooses_its_singular_and_the_kind_of_its_lists() {
        let names =
            json!({ "plural": "mice", "singular": "rodent", "kind": "Mouse", "listKind": "Mice" });
        let definition = json!({ "apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition",
            "metadata": { "name": "mice.example.com" },
            "spec": { "group": "example.com", "scope": "Cluster", "names": names,
                "versions": [{ "name": "v1", "served": true, "storage": true }] } });
        let definition = quorate_resources::Object::from_value(definition).unwrap();
        let info = quorate_resources::custom::define(&definition).unwrap();
        assert_eq!(plain(&resource(&info, "example.com", "v1"))[0]["singularName"], "rodent");
        assert_eq!(info.list_kind(), "Mice");
    }

    #[test]
    fn a_group_prefers_the_version_that_objects_are_stored_in() {
        let groups = groups(&quorate_kinds::registry());
        let mut groups = groups["groups"].as_array().unwrap().iter();
        let scaling = groups.find(|group| group["name"] == "autoscaling").unwrap();
        assert_eq!(scaling["preferredVersion"]["version"], "v2");
        assert_eq!(scaling["versions"].as_array().unwrap().len(), 2);
    }
}
