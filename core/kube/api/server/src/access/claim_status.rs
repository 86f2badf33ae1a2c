//! Who may write which part of a ResourceClaim's status. Schedulers allocate and reserve; drivers report on their own
//! devices.

use super::accounts::associated_node;
use super::{Action, Caller};
use crate::protocol::response::Failure;
use quorate_resources::{Error, FieldError, FieldReason, Object};
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};

const GROUP: &str = "resource.k8s.io";

/// Rejects a status of a ResourceClaim that the caller may not write. `verb` is that of the request.
pub(crate) async fn may_write_status(
    caller: &Caller,
    verb: &str,
    new: &Object,
    old: &Object,
) -> Result<(), Failure> {
    if new.kind != "ResourceClaim" || new.group_kind().group != GROUP {
        return Ok(());
    }
    // Boxed, so that the future of any other write stays small.
    let causes = Box::pin(faults(caller, verb, new, old)).await?;
    if causes.is_empty() {
        return Ok(());
    }
    Err(Error::Invalid { kind: new.group_kind(), key: new.key(), causes }.into())
}

async fn faults(
    caller: &Caller,
    verb: &str,
    new: &Object,
    old: &Object,
) -> Result<Vec<FieldError>, Failure> {
    let mut faults = Vec::new();
    let reserved = "/status/reservedFor";
    let binds = allocation(new) != allocation(old) || items(new, reserved) != items(old, reserved);
    if binds && !caller.can(&action(verb, "binding")).await? {
        let message = format!(
            "changing status.allocation or status.reservedFor requires resource=\"resourceclaims/binding\", \
             verb={verb:?} permission"
        );
        faults.push(FieldError::new("status.allocation", FieldReason::Forbidden, message));
    }
    // The devices' status goes with the allocation, whoever removes that.
    if allocation(new).is_none() && items(new, "/status/devices").is_empty() {
        return Ok(faults);
    }
    let mut verbs = vec![format!("arbitrary-node:{verb}")];
    if associated_node(&caller.user).is_some_and(|own| allocated_node(new) == Some(own)) {
        verbs.insert(0, format!("associated-node:{verb}"));
    }
    let namespace = new.metadata.namespace.as_deref().unwrap_or_default();
    'drivers: for driver in changed_drivers(new, old) {
        for verb in &verbs {
            if caller.can(&action(verb, "driver").in_namespace(namespace).on(driver)).await? {
                continue 'drivers;
            }
        }
        let message = format!(
            "changing status.devices requires resource=\"resourceclaims/driver\", verb=\"[{}]\" permission for the \
             driver {driver:?}",
            verbs.join(" ")
        );
        faults.push(FieldError::new("status.devices", FieldReason::Forbidden, message));
        break;
    }
    Ok(faults)
}

fn action(verb: &str, subresource: &str) -> Action {
    Action::resource(verb, GROUP, "resourceclaims").part(subresource)
}

fn allocation(claim: &Object) -> Option<&Value> {
    claim.pointer("/status/allocation").filter(|allocation| !allocation.is_null())
}

fn items<'o>(claim: &'o Object, pointer: &str) -> &'o [Value] {
    claim.pointer(pointer).and_then(Value::as_array).map(Vec::as_slice).unwrap_or_default()
}

/// The node of a claim whose allocation selects exactly one, by its name.
fn allocated_node(claim: &Object) -> Option<&str> {
    let [term] = items(claim, "/status/allocation/nodeSelector/nodeSelectorTerms") else {
        return None;
    };
    let [field] = term["matchFields"].as_array()?.as_slice() else { return None };
    let [name] = field["values"].as_array()?.as_slice() else { return None };
    let is_by_name = field["key"] == "metadata.name"
        && field["operator"] == "In"
        && term["matchExpressions"].as_array().is_none_or(Vec::is_empty);
    if is_by_name { name.as_str() } else { None }
}

/// The drivers whose entries in `status.devices` differ.
fn changed_drivers<'o>(new: &'o Object, old: &'o Object) -> BTreeSet<&'o str> {
    let new = by_driver(new);
    let old = by_driver(old);
    let drivers = new.keys().chain(old.keys()).copied();
    drivers.filter(|driver| new.get(driver) != old.get(driver)).collect()
}

fn by_driver(claim: &Object) -> BTreeMap<&str, Vec<&Value>> {
    let mut drivers = BTreeMap::<&str, Vec<&Value>>::new();
    for device in items(claim, "/status/devices") {
        drivers.entry(device["driver"].as_str().unwrap_or_default()).or_default().push(device);
    }
    for devices in drivers.values_mut() {
        devices.sort_by_key(|&it| ["pool", "device", "shareID"].map(|name| it[name].as_str()));
    }
    drivers
}
