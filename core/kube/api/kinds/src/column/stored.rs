//! Columns of kinds that are only stored, for other programs.

use super::text::{at, count, field, is_true, items, or_none, or_unset};
use super::{AGE, NAME, number};
use quorate_resources::{Column, Object};
use serde_json::{Value, json};

pub(crate) const DRIVERS: &[Column] = &[
    NAME,
    Column::new("AttachRequired", |driver, _| json!(is_true(driver, "/spec/attachRequired"))),
    Column::new("PodInfoOnMount", |driver, _| json!(is_true(driver, "/spec/podInfoOnMount"))),
    Column::new("StorageCapacity", |driver, _| json!(is_true(driver, "/spec/storageCapacity"))),
    Column::new("TokenRequests", |driver, _| {
        let audiences = items(driver, "/spec/tokenRequests").map(|it| field(it, "audience"));
        json!(or_unset(&audiences.collect::<Vec<_>>().join(",")))
    }),
    Column::new("RequiresRepublish", |driver, _| json!(is_true(driver, "/spec/requiresRepublish"))),
    Column::new("Modes", |driver, _| {
        let modes = items(driver, "/spec/volumeLifecycleModes").filter_map(Value::as_str);
        json!(or_none(&modes.collect::<Vec<_>>().join(",")))
    }),
    AGE,
];

pub(crate) const NODES: &[Column] =
    &[NAME, Column::new("Drivers", |node, _| json!(count(node, "/spec/drivers"))).integer(), AGE];

pub(crate) const CAPACITIES: &[Column] = &[
    NAME,
    Column::new("StorageClassName", |capacity, _| json!(at(capacity, "/storageClassName"))),
    Column::new("Capacity", |capacity, _| json!(or_unset(at(capacity, "/capacity")))),
    AGE,
];

pub(crate) const ATTACHMENTS: &[Column] = &[
    NAME,
    Column::new("Attacher", |one, _| json!(at(one, "/spec/attacher"))),
    Column::new("PV", |one, _| json!(at(one, "/spec/source/persistentVolumeName"))),
    Column::new("Node", |one, _| json!(at(one, "/spec/nodeName"))),
    Column::new("Attached", |one, _| json!(is_true(one, "/status/attached"))),
    AGE,
];

pub(crate) const FLOW_SCHEMAS: &[Column] = &[
    NAME,
    Column::new("PriorityLevel", |flow, _| {
        json!(at(flow, "/spec/priorityLevelConfiguration/name"))
    }),
    Column::new("MatchingPrecedence", |flow, _| json!(number(flow, "/spec/matchingPrecedence")))
        .integer(),
    Column::new("DistinguisherMethod", |flow, _| {
        json!(or_none(at(flow, "/spec/distinguisherMethod/type")))
    }),
    AGE,
    Column::new("MissingPL", |flow, _| {
        let mut conditions = items(flow, "/status/conditions");
        let dangling = conditions.find(|one| field(one, "type") == "Dangling");
        json!(dangling.map_or("?", |one| field(one, "status")))
    }),
];

pub(crate) const PRIORITY_LEVELS: &[Column] = &[
    NAME,
    Column::new("Type", |level, _| json!(at(level, "/spec/type"))),
    Column::new("NominalConcurrencyShares", |level, _| {
        shown(level, "/spec/limited/nominalConcurrencyShares")
    }),
    Column::new("Queues", |level, _| shown(level, "/spec/limited/limitResponse/queuing/queues")),
    Column::new("HandSize", |level, _| {
        shown(level, "/spec/limited/limitResponse/queuing/handSize")
    }),
    Column::new("QueueLengthLimit", |level, _| {
        shown(level, "/spec/limited/limitResponse/queuing/queueLengthLimit")
    }),
    AGE,
];

pub(crate) const ATTRIBUTES_CLASSES: &[Column] =
    &[NAME, Column::new("DriverName", |class, _| json!(at(class, "/driverName"))), AGE];

pub(crate) const SERVICE_CIDRS: &[Column] = &[
    NAME,
    Column::new("CIDRs", |range, _| {
        json!(items(range, "/spec/cidrs").filter_map(Value::as_str).collect::<Vec<_>>().join(","))
    }),
    AGE,
];

pub(crate) const IP_ADDRESSES: &[Column] = &[
    NAME,
    Column::new("ParentRef", |address, _| {
        let part = |name: &str| at(address, &format!("/spec/parentRef/{name}"));
        let resource = format!("{}.{}", part("resource"), part("group"));
        let parts = [resource.trim_end_matches('.'), part("namespace"), part("name")];
        json!(parts.into_iter().filter(|part| !part.is_empty()).collect::<Vec<_>>().join("/"))
    }),
];

pub(crate) const RESOURCE_CLAIMS: &[Column] = &[
    NAME,
    Column::new("State", |claim, _| {
        let is_allocated = claim.pointer("/status/allocation").is_some();
        let states = [
            ("deleted", claim.metadata.is_deleting()),
            ("pending", !is_allocated && !claim.metadata.is_deleting()),
            ("allocated", is_allocated),
            ("reserved", count(claim, "/status/reservedFor") > 0),
        ];
        let states = states.iter().filter(|(_, is)| *is).map(|(state, _)| *state);
        json!(states.collect::<Vec<_>>().join(","))
    }),
    AGE,
];

pub(crate) const RESOURCE_SLICES: &[Column] = &[
    NAME,
    Column::new("Node", |slice, _| json!(at(slice, "/spec/nodeName"))),
    Column::new("Driver", |slice, _| json!(at(slice, "/spec/driver"))),
    Column::new("Pool", |slice, _| json!(at(slice, "/spec/pool/name"))),
    AGE,
];

/// A number, if there is one.
fn shown(level: &Object, pointer: &str) -> Value {
    level.pointer(pointer).cloned().unwrap_or_else(|| json!("<none>"))
}
