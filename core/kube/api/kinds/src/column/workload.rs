//! Columns of workloads.

use super::text::{containers, labels, selector};
use super::{AGE, NAME, number};
use quorate_resources::{Column, Object};
use serde_json::{Value, json};

pub(super) const CONTAINERS: Column =
    Column::new("Containers", |object, _| json!(containers(object, "/spec/template", "name")))
        .wide();
pub(super) const IMAGES: Column =
    Column::new("Images", |object, _| json!(containers(object, "/spec/template", "image"))).wide();
pub(super) const SELECTOR: Column =
    Column::new("Selector", |object, _| json!(selector(object, "/spec/selector"))).wide();

/// How many of the wanted replicas are ready.
const READY: Column = Column::new("Ready", |object, _| {
    let (ready, wanted) = (number(object, "/status/readyReplicas"), wanted(object));
    json!(format!("{ready}/{wanted}"))
});

pub(crate) const DEPLOYMENTS: &[Column] = &[
    NAME,
    READY,
    status("Up-to-date", |object, _| json!(number(object, "/status/updatedReplicas"))),
    status("Available", |object, _| json!(number(object, "/status/availableReplicas"))),
    AGE,
    CONTAINERS,
    IMAGES,
    SELECTOR,
];

pub(crate) const REPLICA_SETS: &[Column] = &[
    NAME,
    status("Desired", |object, _| json!(wanted(object))),
    status("Current", |object, _| json!(number(object, "/status/replicas"))),
    status("Ready", |object, _| json!(number(object, "/status/readyReplicas"))),
    AGE,
    CONTAINERS,
    IMAGES,
    SELECTOR,
];

pub(crate) const REPLICATION_CONTROLLERS: &[Column] = &[
    NAME,
    status("Desired", |object, _| json!(wanted(object))),
    status("Current", |object, _| json!(number(object, "/status/replicas"))),
    status("Ready", |object, _| json!(number(object, "/status/readyReplicas"))),
    AGE,
    CONTAINERS,
    IMAGES,
    Column::new("Selector", |object, _| json!(labels(object, "/spec/selector"))).wide(),
];

pub(crate) const TEMPLATES: &[Column] = &[
    NAME,
    Column::new("Containers", |object, _| json!(containers(object, "/template", "name"))),
    Column::new("Images", |object, _| json!(containers(object, "/template", "image"))),
    Column::new("Pod Labels", |object, _| json!(labels(object, "/template/metadata/labels"))),
];

pub(crate) const DAEMON_SETS: &[Column] = &[
    NAME,
    status("Desired", |object, _| json!(number(object, "/status/desiredNumberScheduled"))),
    status("Current", |object, _| json!(number(object, "/status/currentNumberScheduled"))),
    status("Ready", |object, _| json!(number(object, "/status/numberReady"))),
    status("Up-to-date", |object, _| json!(number(object, "/status/updatedNumberScheduled"))),
    status("Available", |object, _| json!(number(object, "/status/numberAvailable"))),
    Column::new("Node Selector", |object, _| {
        json!(labels(object, "/spec/template/spec/nodeSelector"))
    }),
    AGE,
    CONTAINERS,
    IMAGES,
    SELECTOR,
];

pub(crate) const STATEFUL_SETS: &[Column] = &[NAME, READY, AGE, CONTAINERS, IMAGES];

pub(crate) const REVISIONS: &[Column] = &[
    NAME,
    Column::new("Controller", |object, _| {
        json!(object.metadata.controller().map_or_else(
            || "<none>".to_owned(),
            |owner| {
                let group = owner.api_version.rsplit_once('/').map_or("", |(group, _)| group);
                let kind = owner.kind.to_lowercase();
                let dot = if group.is_empty() { "" } else { "." };
                format!("{kind}{dot}{group}/{}", owner.name)
            }
        ))
    }),
    Column::new("Revision", |object, _| json!(number(object, "/revision"))).integer(),
    AGE,
];

const fn status(name: &'static str, cell: fn(&Object, i64) -> Value) -> Column {
    Column::new(name, cell).integer()
}

fn wanted(object: &Object) -> i64 {
    object.pointer("/spec/replicas").and_then(Value::as_i64).unwrap_or(1)
}
