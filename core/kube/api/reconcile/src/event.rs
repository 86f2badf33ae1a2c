//! Kubernetes Events: what has happened to an object, for people.
//!
//! Events with the same object, reason and, if they are normal, message form a series: a repetition raises the count
//! of the existing Event. Its name is that of the object, the time of the first occurrence, and a hash of the series.
//! Lists are sorted by name, and so show the events of an object in their order.

use crate::Snapshot;
use quorate_resources::{Change, Metadata, Object};
use quorate_seams::WallTime;
use quorate_types::{GroupKind, ObjectKey, fnv};
use serde_json::{Map, Value, json};
use std::sync::Arc;

/// The most bytes of an event's message. The rest is cut off.
const MAX_MESSAGE_BYTES: usize = 8 << 10;
/// How many of an object's latest events are searched for a series. An older series begins again.
const MAX_SEARCHED: usize = 256;

/// The type of an event.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EventType {
    /// Nothing is wrong.
    Normal,
    /// Something needs attention.
    Warning,
}

impl EventType {
    fn as_str(self) -> &'static str {
        match self {
            Self::Normal => "Normal",
            Self::Warning => "Warning",
        }
    }
}

/// Builds the Event object for something that has happened to an object.
#[derive(Clone, Debug)]
pub struct EventBuilder<'a> {
    /// The object.
    pub regarding: &'a Object,
    /// The part of the object, such as `spec.containers{web}`; empty for the whole object.
    pub part: &'a str,
    /// Whether it is a warning.
    pub kind: EventType,
    /// One word, for programs: `Started`.
    pub reason: &'a str,
    /// A sentence, for people.
    pub message: String,
    /// The component that reports it.
    pub reporter: &'a str,
    /// The node on which it happened; empty if it concerns no node.
    pub host: &'a str,
    /// When it happened, in the format of RFC 3339.
    pub time: String,
}

impl EventBuilder<'_> {
    /// The write that records the event: a higher count of an Event that the snapshot holds, or a new one whose series
    /// has begun at this time.
    pub(crate) fn change(self, snapshot: &Snapshot, begun: WallTime) -> Change {
        match self.find(snapshot) {
            Some(known) => Change::Update { object: self.again(&known), old: Some(known) },
            None => Change::Create(self.first_at(begun)),
        }
    }

    fn find(&self, snapshot: &Snapshot) -> Option<Arc<Object>> {
        let kind = GroupKind::new("", "Event");
        let series = self.short_series();
        let of_object = self.timed_key(0, &series)..=self.timed_key(u64::MAX, &series);
        let mut latest = snapshot.keys_between(&kind, of_object).rev().take(MAX_SEARCHED);
        snapshot.object(&kind, latest.find(|key| key.name.ends_with(&series))?)
    }

    /// Namespace and name of the Event from [`Self::first`], the same for every repetition.
    #[must_use]
    pub fn key(&self) -> ObjectKey {
        self.key_with(&format!("{:016x}", self.series()))
    }

    /// Namespace and name of the Event from [`Self::first_at`].
    #[must_use]
    pub fn key_at(&self, begun: WallTime) -> ObjectKey {
        let nanos = u64::try_from(begun.0.as_nanos()).unwrap_or(u64::MAX);
        self.timed_key(nanos, &self.short_series())
    }

    fn timed_key(&self, nanos: u64, series: &str) -> ObjectKey {
        self.key_with(&format!("{nanos:016x}{series}"))
    }

    /// It only has to tell the events of one object apart.
    fn short_series(&self) -> String {
        format!("{:010x}", self.series() & 0xff_ffff_ffff)
    }

    /// A hash that is the same for every repetition.
    pub(crate) fn series(&self) -> u64 {
        let metadata = &self.regarding.metadata;
        let uid = metadata.uid.as_ref().map_or("", |uid| uid.as_str());
        let mut parts = vec![uid, self.kind.as_str(), self.reason, self.reporter];
        parts.extend((!self.part.is_empty()).then_some(self.part));
        // Normal events with different messages are kept apart. Messages of warnings often differ only in numbers.
        parts.extend((self.kind == EventType::Normal).then_some(self.message.as_str()));
        fnv::hash64(parts.iter().flat_map(|part| part.bytes().chain([0])))
    }

    fn key_with(&self, suffix: &str) -> ObjectKey {
        let metadata = &self.regarding.metadata;
        // Events of cluster-scoped objects lie in the default namespace, as in Kubernetes.
        let namespace = metadata.namespace.as_deref().unwrap_or("default");
        // With the dot, a name may have 253 characters.
        let name: String = metadata.name.chars().take(252 - suffix.len()).collect();
        ObjectKey::namespaced(namespace, format!("{}.{suffix}", name.trim_end_matches(['-', '.'])))
    }

    /// The existing Event with a count that is higher by one.
    #[must_use]
    pub fn again(&self, known: &Object) -> Object {
        let mut object = known.clone();
        let count = object.body.get("count").and_then(Value::as_i64).unwrap_or(1);
        object.body.insert("count".into(), json!(count.saturating_add(1).min(i32::MAX.into())));
        object.body.insert("lastTimestamp".into(), json!(self.time));
        object.body.insert("message".into(), json!(self.shown()));
        object
    }

    /// A new Event whose name has no time, so that lists show it in no particular order.
    #[must_use]
    pub fn first(&self) -> Object {
        self.object(self.key())
    }

    /// A new Event, which lists show after those of its object that have begun earlier.
    #[must_use]
    pub fn first_at(&self, begun: WallTime) -> Object {
        self.object(self.key_at(begun))
    }

    fn object(&self, key: ObjectKey) -> Object {
        let regarding = &self.regarding.metadata;
        let involved = json!({
            "apiVersion": self.regarding.api_version,
            "kind": self.regarding.kind,
            "name": regarding.name,
            "namespace": regarding.namespace,
            "uid": regarding.uid,
            "fieldPath": text(self.part),
        });
        let body = json!({
            "involvedObject": without_nulls(involved),
            "type": self.kind.as_str(),
            "reason": self.reason,
            "message": self.shown(),
            "source": without_nulls(json!({ "component": self.reporter, "host": text(self.host) })),
            "reportingComponent": self.reporter,
            "reportingInstance": self.host,
            "firstTimestamp": self.time,
            "lastTimestamp": self.time,
            "count": 1,
        });
        let metadata = Metadata { name: key.name, namespace: key.namespace, ..Metadata::default() };
        let body = match body {
            Value::Object(body) => body,
            _ => Map::new(),
        };
        Object { api_version: "v1".into(), kind: "Event".into(), metadata, body }
    }

    /// The message, which may quote any part of an object, within [`MAX_MESSAGE_BYTES`].
    fn shown(&self) -> &str {
        &self.message[..self.message.floor_char_boundary(MAX_MESSAGE_BYTES)]
    }
}

/// `None` for an empty text.
fn text(text: &str) -> Option<&str> {
    (!text.is_empty()).then_some(text)
}

fn without_nulls(mut value: Value) -> Value {
    if let Value::Object(fields) = &mut value {
        fields.retain(|_, field| !field.is_null());
    }
    value
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{World, parent};

    #[tokio::test]
    async fn an_event_that_repeats_is_counted_not_added() {
        let world = World::new().await;
        let regarding = world.create(parent("a", 1)).await;
        let revision = regarding.metadata.resource_version.unwrap();
        let mut snapshot = world.cache.wait_for(revision).await;
        let event = |message: &str| EventBuilder {
            regarding: &regarding,
            part: "",
            kind: EventType::Warning,
            reason: "Broken",
            message: message.to_owned(),
            reporter: "test",
            host: "",
            time: "2026-01-01T00:00:00Z".to_owned(),
        };
        let at = |seconds| WallTime(std::time::Duration::from_secs(seconds));
        let Change::Create(first) = event("one").change(&snapshot, at(1)) else {
            panic!("a new event")
        };
        assert_eq!(first.body["involvedObject"]["name"], "a");
        assert_eq!(first.metadata.namespace.as_deref(), Some("default"));
        snapshot.put(&GroupKind::new("", "Event"), first.key(), first);
        let Change::Update { object, old } = event("two").change(&snapshot, at(2)) else {
            panic!("the known event")
        };
        assert!(old.is_some());
        assert_eq!((&object.body["count"], &object.body["message"]), (&2.into(), &"two".into()));
    }
}
