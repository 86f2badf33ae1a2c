//! The built-in kinds with their properties.

mod access;
mod admission;
mod batch;
mod core;
mod network;
mod policy;
mod storage;
mod stored;
mod workload;

use quorate_resources::{Kind, KindInfo, Registry, ScalePaths, check_built_in};
use std::borrow::Cow;

/// All built-in kinds.
#[must_use]
pub fn registry() -> Registry {
    let mut registry = Registry::new();
    let groups = [
        core::kinds(),
        access::kinds(),
        admission::kinds(),
        batch::kinds(),
        workload::kinds(),
        policy::kinds(),
        storage::kinds(),
        network::kinds(),
        stored::kinds(),
    ];
    for info in groups.into_iter().flatten() {
        registry.register(info).expect("the built-in kinds have different names");
    }
    registry
}

fn built_in<K: Kind>() -> KindInfo {
    KindInfo { check: check_built_in::<K>, ..KindInfo::of::<K>() }
}

/// Pods, services and workloads: `kubectl get all` lists them, and they share their merge keys.
fn workload_kind<K: Kind>() -> KindInfo {
    KindInfo { merge_keys: crate::merge::KEYS, categories: short(&["all"]), ..built_in::<K>() }
}

/// The scale subresource of workloads.
const SCALE: ScalePaths = ScalePaths {
    spec_replicas: Cow::Borrowed("/spec/replicas"),
    status_replicas: Cow::Borrowed("/status/replicas"),
    selector: Cow::Borrowed("/spec/selector"),
};

fn short(names: &[&str]) -> Vec<String> {
    names.iter().map(ToString::to_string).collect()
}
