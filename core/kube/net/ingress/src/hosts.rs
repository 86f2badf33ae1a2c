//! Which namespace has a host: that of the oldest Ingress that names it. Pure.
//!
//! Only confined namespaces are bound by this. Whoever may write to another one is an administrator of the machines.

use crate::class::class_of;
use quorate_kinds::Ingress;
use quorate_resources::Object;
use quorate_resources::derived::Index;
use std::collections::BTreeSet;

/// What decides whether an Ingress has a host that it names.
#[derive(Clone, Debug)]
pub(crate) struct HostClaim {
    created: Option<String>,
    class: Option<String>,
}

/// The hosts of an Ingress, as the terms of an index.
pub(crate) fn claims(object: &Object) -> Vec<(String, HostClaim)> {
    let created = object.metadata.creation_timestamp.clone();
    let claim = HostClaim { created, class: class_of(object).map(str::to_owned) };
    let ingress = object.decode::<Ingress>().unwrap_or_default();
    named(&ingress).into_iter().map(|host| (host.to_ascii_lowercase(), claim.clone())).collect()
}

/// The namespace that has a host, among the Ingresses that may share a controller with this one.
pub(crate) fn owner(claims: &Index<HostClaim>, host: &str, ingress: &Object) -> Option<String> {
    let class = class_of(ingress);
    // In doubt, an Ingress of another namespace counts, and one of the same does not: it may never have been served.
    let rivals = claims.get(host).filter(|(key, claim)| {
        let is_in_doubt = class.is_none() || claim.class.is_none();
        claim.class.as_deref() == class
            || (is_in_doubt && key.namespace != ingress.metadata.namespace)
    });
    rivals.min_by_key(|&(_, claim)| &claim.created)?.0.namespace.clone()
}

/// The hosts that an Ingress names, in rules or for certificates.
pub(crate) fn named(ingress: &Ingress) -> BTreeSet<&str> {
    let rules = ingress.spec.iter().flat_map(|spec| &spec.rules).flatten();
    let tls = ingress.spec.iter().flat_map(|spec| &spec.tls).flatten();
    let secured = tls.flat_map(|tls| &tls.hosts).flatten();
    let all = rules.filter_map(|rule| rule.host.as_ref()).chain(secured);
    all.map(String::as_str).filter(|host| !host.is_empty()).collect()
}
