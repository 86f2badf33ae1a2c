//! Calculates how much of a quota an object uses. Pure.
//!
//! The names of resources are those of "Resource Quotas" in the Kubernetes documentation.

use super::scope::Scope;
use crate::objects::amounts::{Amounts, read};
use crate::objects::{field, pods};
use quorate_resources::pod::view::edit::{AmountPlace, replace_amount};
use quorate_resources::pod::view::{self, ContainerList, ResourceList};
use quorate_resources::pod::{limits, quantity, requests};
use quorate_resources::{KindInfo, Object};
use quorate_types::Quantity;
use serde_json::Value;
use std::borrow::Cow;
use std::collections::BTreeMap;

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
        let spec = view::spec(object);
        let is_missing = |name: &&String| {
            let (list, plain) = match name.split_once('.') {
                Some(("limits", plain)) => (ResourceList::Limits, plain),
                Some((_, plain)) => (ResourceList::Requests, plain),
                None => (ResourceList::Requests, name.as_str()),
            };
            let mut all = spec.containers().chain(spec.init_containers());
            spec.resources().list(list).get(plain).is_null()
                && spec.resources().limits().get(plain).is_null()
                && all.any(|container| container.resources().list(list).get(plain).is_null())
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
pub(super) fn not_yet_lowered(pod: &Object) -> Vec<(AmountPlace, &Value)> {
    let mut found = Vec::new();
    for containers in ContainerList::ALL {
        let statuses = view::status(pod).statuses_of(containers);
        let by_name: BTreeMap<_, _> = statuses.map(|it| (it.name(), it.resources())).collect();
        for (index, container) in view::spec(pod).containers_of(containers).enumerate() {
            let Some(reported) = by_name.get(&container.name()).copied() else { continue };
            let amounts =
                ResourceList::ALL.into_iter().flat_map(|it| [(it, "cpu"), (it, "memory")]);
            for (list, resource) in amounts {
                let wanted = quantity(container.resources().list(list).get(resource));
                let actual = reported.list(list).get(resource);
                if wanted.is_some() && quantity(actual) > wanted {
                    found.push((AmountPlace { containers, index, list, resource }, actual));
                }
            }
        }
    }
    found
}

fn pod(pod: &Object, usage: &mut Amounts) {
    let mut spec = Cow::Borrowed(view::spec(pod).json());
    for (place, actual) in not_yet_lowered(pod) {
        replace_amount(spec.to_mut(), place, actual);
    }
    for (name, amount) in requests(&spec, |_| true) {
        usage.insert(format!("requests.{name}"), amount);
        if means_requests(name) {
            usage.insert(name.to_owned(), amount);
        }
    }
    for (name, amount) in limits(&spec, |_| true) {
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
