//! Kubernetes Events: what has happened to an object, for people.
//!
//! An event's name is derived from the object, the reason and, for normal events, the message, so that a
//! repetition raises the count of the existing event instead of creating another.

use crate::Snapshot;
use quorate_resources::{Change, Metadata, Object};
use quorate_types::{GroupKind, ObjectKey, fnv};
use serde_json::{Map, Value, json};

/// The most bytes of an event's message. The rest is cut off.
const MAX_MESSAGE_BYTES: usize = 8 << 10;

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
    /// The write that records the event: a new Event, or a higher count of one that the snapshot holds.
    pub(crate) fn change(self, snapshot: &Snapshot) -> Change {
        let key = self.key();
        match snapshot.object(&GroupKind::new("", "Event"), &key) {
            Some(known) => Change::Update { object: self.again(&known), old: Some(known) },
            None => Change::Create(self.first()),
        }
    }

    /// Namespace and name of the Event, the same for every repetition.
    #[must_use]
    pub fn key(&self) -> ObjectKey {
        let metadata = &self.regarding.metadata;
        let uid = metadata.uid.as_ref().map_or("", |uid| uid.as_str());
        let mut parts = vec![uid, self.kind.as_str(), self.reason, self.reporter];
        parts.extend((!self.part.is_empty()).then_some(self.part));
        // Normal events with different messages are kept apart. Messages of warnings often differ only in numbers.
        parts.extend((self.kind == EventType::Normal).then_some(self.message.as_str()));
        let hash = fnv::hash64(parts.iter().flat_map(|part| part.bytes().chain([0])));
        // Events of cluster-scoped objects lie in the default namespace, as in Kubernetes.
        let namespace = metadata.namespace.as_deref().unwrap_or("default");
        // The suffix takes 17 of the 253 characters of a name.
        let name: String = metadata.name.chars().take(236).collect();
        ObjectKey::namespaced(
            namespace,
            format!("{}.{hash:016x}", name.trim_end_matches(['-', '.'])),
        )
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

    /// A new Event.
    #[must_use]
    pub fn first(&self) -> Object {
        let key = self.key();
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
        let Change::Create(first) = event("one").change(&snapshot) else { panic!("a new event") };
        assert_eq!(first.body["involvedObject"]["name"], "a");
        assert_eq!(first.metadata.namespace.as_deref(), Some("default"));
        snapshot.put(&GroupKind::new("", "Event"), first.key(), first);
        let Change::Update { object, old } = event("two").change(&snapshot) else {
            panic!("the known event")
        };
        assert!(old.is_some());
        assert_eq!((&object.body["count"], &object.body["message"]), (&2.into(), &"two".into()));
    }
}
