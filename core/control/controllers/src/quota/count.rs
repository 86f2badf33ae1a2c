//! Calculates how much of a quota an object uses. Pure.
//!
//! The names of resources are those of "Resource Quotas" in the Kubernetes documentation.

use super::scope::Scope;
use crate::objects::amounts::{self, Amounts, read};
use crate::objects::{field, pods};
use quorate_resources::pod::quantity;
use quorate_resources::{KindInfo, Object};
use quorate_types::Quantity;
use serde_json::Value;
use std::borrow::Cow;
use std::collections::BTreeMap;

/// The lists of a pod's containers, and of their statuses.
const CONTAINERS: [(&str, &str); 2] =
    [("containers", "containerStatuses"), ("initContainers", "initContainerStatuses")];
/// Kinds that are also counted under their plain plural name.
const LEGACY_COUNTED_KINDS: &[&str] = &[
    "configmaps",
    "persistentvolumeclaims",
    "pods",
    "replicationcontrollers",
    "resourcequotas",
    "secrets",
    "services",
];
/// Resources whose plain name refers to their requests.
const REQUESTED: &[&str] = &["cpu", "memory", "ephemeral-storage"];
const CLASS: &str = ".storageclass.storage.k8s.io/";

/// The limits of a quota, and the objects that they apply to.
#[derive(Clone, Debug, Default)]
pub(super) struct Bounds {
    pub(super) hard: Amounts,
    scopes: Vec<Scope>,
}

impl Bounds {
    pub(super) fn of(quota: &Object) -> Self {
        Self { hard: read(quota.pointer("/spec/hard")), scopes: Scope::all_of(quota) }
    }

    /// Whether objects of the kind can use anything of the quota.
    pub(super) fn concerns(&self, info: &KindInfo) -> bool {
        let own = self.hard.keys().any(|name| {
            *name == format!("count/{}", info.qualified_plural())
                || (info.group.is_empty() && (*name == info.plural || is_detail(&info.kind, name)))
        });
        own && info.namespaced
    }

    /// The limited resources that an object uses.
    pub(super) fn usage(&self, info: &KindInfo, object: &Object) -> Amounts {
        if !self.scopes.iter().all(|scope| scope.holds(info, object)) {
            return Amounts::new();
        }
        let mut all = usage(info, object);
        all.retain(|name, _| self.hard.contains_key(name));
        all
    }

    /// Limited resources that a container does not specify.
    pub(super) fn unspecified(&self, info: &KindInfo, object: &Object) -> Vec<String> {
        let bounded = info.group.is_empty()
            && info.kind == "Pod"
            && self.scopes.iter().all(|scope| scope.holds(info, object));
        if !bounded {
            return Vec::new();
        }
        let asked = |name: &&String| {
            let plain = name.trim_start_matches("requests.").trim_start_matches("limits.");
            REQUESTED[..2].contains(&plain)
        };
        let is_missing = |name: &&String| {
            let (list, plain) = name.split_once('.').unwrap_or(("requests", name.as_str()));
            let of_pod = |list: &str| object.pointer(&format!("/spec/resources/{list}/{plain}"));
            let mut all =
                CONTAINERS.into_iter().flat_map(|(list, _)| amounts::containers(object, list));
            of_pod(list).or(of_pod("limits")).is_none()
                && all.any(|it| it["resources"][list][plain].is_null())
        };
        self.hard.keys().filter(asked).filter(is_missing).cloned().collect()
    }
}

/// Whether a name is a property of objects of a core kind, rather than their number.
fn is_detail(kind: &str, name: &str) -> bool {
    match kind {
        "Pod" => {
            let storage = name == "requests.storage" || name.contains(CLASS);
            let compute = name.starts_with("requests.") || name.starts_with("limits.");
            (compute && !storage) || means_requests(name)
        }
        "PersistentVolumeClaim" => name == "requests.storage" || name.contains(CLASS),
        "Service" => name.starts_with("services."),
        _ => false,
    }
}

fn means_requests(name: &str) -> bool {
    REQUESTED.contains(&name) || name.starts_with("hugepages-")
}

/// Everything that an object uses.
fn usage(info: &KindInfo, object: &Object) -> Amounts {
    let one = Quantity::from_units(1);
    let mut usage = Amounts::from([(format!("count/{}", info.qualified_plural()), one)]);
    if !info.group.is_empty() {
        return usage;
    }
    // A pod that has ended still exists, but uses nothing. One that is terminating on a lost node must
    // not keep its replacement from being created.
    let ended = pods::is_terminal(object) || pods::is_stranded(object);
    if LEGACY_COUNTED_KINDS.contains(&info.plural.as_str()) && !(info.kind == "Pod" && ended) {
        usage.insert(info.plural.clone(), one);
    }
    match info.kind.as_str() {
        "Pod" if !ended => pod(object, &mut usage),
        "PersistentVolumeClaim" => claim(object, &mut usage),
        "Service" => service(object, &mut usage),
        _ => {}
    }
    usage
}

/// The amounts that a pod's containers still have although a resize has lowered them, by their places in the spec.
pub(super) fn not_yet_lowered(pod: &Object) -> Vec<(String, &Value)> {
    let mut found = Vec::new();
    for (containers, statuses) in CONTAINERS {
        let statuses = field::status(pod)[statuses].as_array().into_iter().flatten();
        let by_name: BTreeMap<_, _> =
            statuses.map(|it| (it["name"].as_str(), &it["resources"])).collect();
        for (at, container) in amounts::containers(pod, containers).enumerate() {
            let Some(actual) = by_name.get(&container["name"].as_str()).copied() else { continue };
            for (list, name) in ["requests", "limits"]
                .into_iter()
                .flat_map(|list| [(list, "cpu"), (list, "memory")])
            {
                let wanted = quantity(&container["resources"][list][name]);
                if wanted.is_some() && quantity(&actual[list][name]) > wanted {
                    found.push((
                        format!("/{containers}/{at}/resources/{list}/{name}"),
                        &actual[list][name],
                    ));
                }
            }
        }
    }
    found
}

fn pod(stored: &Object, usage: &mut Amounts) {
    let mut pod = Cow::Borrowed(stored);
    for (pointer, actual) in not_yet_lowered(stored) {
        if let Some(amount) =
            pod.to_mut().body.get_mut("spec").and_then(|spec| spec.pointer_mut(&pointer))
        {
            amount.clone_from(actual);
        }
    }
    let pod = &*pod;
    for (name, amount) in amounts::requests(pod) {
        usage.insert(format!("requests.{name}"), amount);
        if means_requests(&name) {
            usage.insert(name, amount);
        }
    }
    for (name, amount) in amounts::limits(pod) {
        usage.insert(format!("limits.{name}"), amount);
    }
}

fn claim(claim: &Object, usage: &mut Amounts) {
    let requests = read(claim.pointer("/spec/resources/requests"));
    let storage = requests.get("storage").copied().unwrap_or(Quantity::ZERO);
    usage.insert("requests.storage".to_owned(), storage);
    let class = claim.pointer("/spec/storageClassName").and_then(Value::as_str);
    if let Some(class) = class.filter(|class| !class.is_empty()) {
        usage.insert(format!("{class}{CLASS}requests.storage"), storage);
        let count = format!("{class}{CLASS}persistentvolumeclaims");
        usage.insert(count, Quantity::from_units(1));
    }
}

fn service(service: &Object, usage: &mut Amounts) {
    let kind = field::text(service, "/spec/type");
    let ports = field::items(service, "/spec/ports").len();
    let ports = Quantity::from_units(i64::try_from(ports).unwrap_or(i64::MAX));
    if kind == "LoadBalancer" {
        usage.insert("services.loadbalancers".to_owned(), Quantity::from_units(1));
    }
    if matches!(kind, "NodePort" | "LoadBalancer") {
        usage.insert("services.nodeports".to_owned(), ports);
    }
}
