//! The latest changes, decoded and encoded once for all watches: thousands may wait for the same one.
//!
//! Invariant: only the latest change is kept, or a few short ones.

use crate::protocol::request::selectable;
use bytes::Bytes;
use quorate_resources::{KindInfo, Object, write_stored};
use quorate_seams::sync::Mutex;
use quorate_store::{Event, EventKind, KeyValue};
use std::collections::VecDeque;
use std::sync::{Arc, OnceLock};

/// The most changes that are kept.
const MAX_EVENTS: usize = 64;
/// The most bytes of their objects, unless the latest change alone has more.
const MAX_BYTES: usize = 256 * 1024;

/// The latest changes.
#[derive(Debug, Default)]
pub(crate) struct WatchCache(Mutex<VecDeque<Arc<CachedEvent>>>);

/// The type of a watch event.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum EventType {
    Added,
    Modified,
    Deleted,
}

impl EventType {
    pub(crate) fn text(self) -> &'static str {
        match self {
            Self::Added => "ADDED",
            Self::Modified => "MODIFIED",
            Self::Deleted => "DELETED",
        }
    }
}

/// One change of one object. It is decoded and encoded when a watch first needs that.
#[derive(Debug)]
pub(crate) struct CachedEvent {
    event: Event,
    before: OnceLock<Option<Object>>,
    after: OnceLock<Option<Object>>,
    object: OnceLock<Option<Object>>,
    lines: [OnceLock<Option<Bytes>>; 3],
}

impl WatchCache {
    /// The change of an event, shared by all watches that ask for it soon.
    pub(crate) fn of(&self, event: &Event) -> Arc<CachedEvent> {
        let mut recent = self.0.lock();
        if let Some(known) = recent.iter().rev().find(|change| change.is_of(event)) {
            return Arc::clone(known);
        }
        let change = Arc::new(CachedEvent::new(event.clone()));
        recent.push_back(Arc::clone(&change));
        let mut bytes: usize = recent.iter().map(|change| change.event.bytes()).sum();
        let mut gone = Vec::new();
        while recent.len() > MAX_EVENTS || (bytes > MAX_BYTES && recent.len() > 1) {
            let Some(oldest) = recent.pop_front() else { break };
            bytes -= oldest.event.bytes();
            gone.push(oldest);
        }
        // Unlocks first: freeing large objects must not keep others waiting.
        drop(recent);
        change
    }
}

impl CachedEvent {
    fn new(event: Event) -> Self {
        let (before, after, object) = Default::default();
        Self { event, before, after, object, lines: Default::default() }
    }

    fn is_of(&self, event: &Event) -> bool {
        let (own, other) = (&self.event.kv, &event.kv);
        own.mod_revision == other.mod_revision
            && self.event.kind == event.kind
            && own.key == other.key
    }

    /// The event type for watches that select all objects.
    pub(crate) fn event_type(&self) -> EventType {
        match (self.event.kind, &self.event.prev_kv) {
            (EventKind::Delete, _) => EventType::Deleted,
            (_, None) => EventType::Added,
            (_, Some(_)) => EventType::Modified,
        }
    }

    /// What selectors need of the object before the change; `None` if there was none.
    pub(crate) fn before(&self, info: &KindInfo) -> Option<&Object> {
        let decoded = || selectable(info, self.event.prev_kv.as_ref()?).ok();
        self.before.get_or_init(decoded).as_ref()
    }

    /// What selectors need of [`CachedEvent::object`].
    pub(crate) fn after(&self, info: &KindInfo) -> Option<&Object> {
        self.after.get_or_init(|| selectable(info, &self.stored()?).ok()).as_ref()
    }

    /// The object after the change, or its last state if it was deleted; `None` if it cannot be
    /// decoded.
    pub(crate) fn object(&self, info: &KindInfo) -> Option<&Object> {
        let decoded = || info.decode_stored(&self.stored()?).ok();
        self.object.get_or_init(decoded).as_ref()
    }

    /// The same object as it is stored.
    fn stored(&self) -> Option<KeyValue> {
        let Event { kind, kv, prev_kv } = &self.event;
        match kind {
            EventKind::Put => Some(kv.clone()),
            EventKind::Delete => {
                Some(KeyValue { mod_revision: kv.mod_revision, ..prev_kv.clone()? })
            }
        }
    }

    /// The event as a line of a watch response, for clients that accept objects as they would be stored now.
    pub(crate) fn line(&self, event_type: EventType, info: &KindInfo) -> Option<&Bytes> {
        let write = || {
            let (stored, mut line) = (self.stored()?, Vec::new());
            let stored = info.renewed(&stored).unwrap_or(stored);
            write_line(event_type.text(), &stored, &mut line).ok()?;
            Some(line.into())
        };
        self.lines[event_type as usize].get_or_init(write).as_ref()
    }
}

/// Appends a watch event with an object as it is stored; appends nothing if the object is damaged.
pub(crate) fn write_line(
    kind: &str,
    kv: &KeyValue,
    line: &mut Vec<u8>,
) -> Result<(), quorate_resources::Error> {
    let begin = line.len();
    line.reserve(kv.value.len() + 80);
    for part in [r#"{"type":""#, kind, r#"","object":"#] {
        line.extend_from_slice(part.as_bytes());
    }
    if let Err(error) = write_stored(kv, line) {
        line.truncate(begin);
        return Err(error);
    }
    line.extend_from_slice(b"}\n");
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_resources::custom::define;
    use quorate_types::Revision;
    use serde_json::{Value, json};

    fn kv(revision: i64, data: &str) -> KeyValue {
        let object = json!({ "apiVersion": "v1", "kind": "ConfigMap", "metadata": { "name": "a" }, "data": { "a": data } });
        let mod_revision = Revision(revision);
        KeyValue {
            key: "a".into(),
            value: object.to_string().into(),
            mod_revision,
            ..KeyValue::default()
        }
    }

    fn put(revision: i64, data: &str) -> Event {
        Event { kind: EventKind::Put, kv: kv(revision, data), prev_kv: None }
    }

    /// The line that two watches get for an event, which must exist only once.
    fn shared_line(changes: &WatchCache, event: &Event, info: &KindInfo) -> Value {
        let [first, second] = [(); 2].map(|()| changes.of(event));
        let [line, same] = [&first, &second].map(|it| it.line(EventType::Added, info).unwrap());
        assert!(Arc::ptr_eq(&first, &second) && line.as_ptr() == same.as_ptr());
        serde_json::from_slice(line).unwrap()
    }

    #[test]
    fn watches_share_one_decoded_event() {
        let (changes, registry) = (WatchCache::default(), quorate_kinds::registry());
        let info = registry.by_name("configmaps").unwrap();
        let line = shared_line(&changes, &put(2, "x"), info);
        assert_eq!(line["type"], "ADDED");
        assert_eq!(line["object"]["metadata"]["resourceVersion"], "2");

        let gone = KeyValue { key: "a".into(), mod_revision: Revision(3), ..KeyValue::default() };
        let gone = Event { kind: EventKind::Delete, kv: gone, prev_kv: Some(kv(2, "x")) };
        let change = changes.of(&gone);
        let line: Value =
            serde_json::from_slice(change.line(change.event_type(), info).unwrap()).unwrap();
        assert_eq!((&line["type"], &line["object"]["data"]["a"]), (&json!("DELETED"), &json!("x")));
        assert_eq!(line["object"]["metadata"]["resourceVersion"], "3");
    }

    #[test]
    fn watches_share_the_defaulted_object() {
        let fields = json!({ "size": { "type": "integer", "default": 3 } });
        let schema = json!({ "openAPIV3Schema": { "type": "object", "properties": fields } });
        let version = json!({ "name": "v1", "served": true, "storage": true, "schema": schema });
        let names = json!({ "plural": "sites", "kind": "Site" });
        let definition = json!({ "apiVersion": "apiextensions.k8s.io/v1",
            "kind": "CustomResourceDefinition", "metadata": { "name": "sites.example.com" },
            "spec": { "group": "example.com", "scope": "Cluster", "names": names, "versions": [version] } });
        let info = define(&Object::from_value(definition).unwrap()).unwrap();
        let site =
            json!({ "apiVersion": "example.com/v1", "kind": "Site", "metadata": { "name": "a" } });
        let stored = KeyValue { value: site.to_string().into(), ..kv(2, "") };
        let event = Event { kind: EventKind::Put, kv: stored, prev_kv: None };
        let line = shared_line(&WatchCache::default(), &event, &info);
        assert_eq!((&line["type"], &line["object"]["size"]), (&json!("ADDED"), &json!(3)));
        assert_eq!(line["object"]["metadata"]["resourceVersion"], "2");
    }

    #[test]
    fn the_cache_is_bounded_by_count_and_bytes() {
        let changes = WatchCache::default();
        let kept = |changes: &WatchCache| changes.0.lock().len();
        for revision in 1..=100 {
            changes.of(&put(revision, "short"));
        }
        assert_eq!(kept(&changes), MAX_EVENTS);
        changes.of(&put(101, &"long".repeat(MAX_BYTES)));
        assert_eq!(kept(&changes), 1);
        changes.of(&put(102, "short"));
        assert_eq!(kept(&changes), 1, "nobody needs the long one for ever");
    }
}
