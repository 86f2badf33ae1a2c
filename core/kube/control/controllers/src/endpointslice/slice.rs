//! The data kept for a slice between calls.

use crate::objects::field;
use quorate_resources::Object;
use quorate_types::Revision;
use serde_json::Value;
use std::sync::Arc;

/// The properties that all endpoints of a slice share.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Group {
    /// `IPv4` or `IPv6`.
    pub(super) family: String,
    /// The ports of the service, with their numbers in the pods.
    pub(super) ports: Value,
}

/// A slice, without its endpoints.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Slice {
    pub(super) group: Arc<Group>,
    /// The number of pods in it.
    pub(super) size: usize,
    /// The number of ready endpoints.
    pub(super) ready: usize,
    /// The number of endpoints that are neither ready nor terminating.
    pub(super) waiting: usize,
    /// The last known revision; `None` before it is written.
    pub(super) version: Option<Revision>,
}

impl Slice {
    /// A new slice.
    pub(super) fn new(group: Arc<Group>) -> Self {
        Self { group, size: 0, ready: 0, waiting: 0, version: None }
    }

    /// A stored slice. The caller has to count its pods.
    pub(super) fn read(object: &Object) -> Self {
        let family = field::text(object, "/addressType");
        let ports = object.pointer("/ports").filter(|ports| ports.is_array());
        let ports = ports.cloned().unwrap_or(Value::Array(Vec::new()));
        let mut slice = Self::new(Arc::new(Group { family: family.to_owned(), ports }));
        slice.version = object.metadata.resource_version;
        slice.count(object);
        slice
    }

    /// Counts the endpoints by their state.
    pub(super) fn count(&mut self, object: &Object) {
        (self.ready, self.waiting) = (0, 0);
        for endpoint in field::items(object, "/endpoints") {
            if endpoint["conditions"]["ready"] == true {
                self.ready += 1;
            } else if endpoint["conditions"]["terminating"] != true {
                self.waiting += 1;
            }
        }
    }
}

/// The endpoints of a slice that are pods, with their names.
pub(super) fn pods(slice: &Object) -> impl Iterator<Item = (&str, &Value)> {
    field::items(slice, "/endpoints")
        .filter_map(|endpoint| Some((endpoint.pointer("/targetRef/name")?.as_str()?, endpoint)))
}
