//! All nodes of the cluster, reduced to what other nodes need to reach their pods.
//!
//! Every node follows all others. With whole objects, each routine update of a status would be sent to all of them.
//! Here a line is sent only if one of its fields changes, and it is encoded once.

use super::{KEEPALIVE_INTERVAL, line};
use bytes::Bytes;
use futures::StreamExt;
use futures::stream::{BoxStream, iter, unfold};
use quorate_reconcile::{Cache, Changes};
use quorate_resources::{GroupKind, Object};
use quorate_seams::sync::Mutex;
use quorate_seams::{SharedClock, Task, spawn, timeout};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::sync::Arc;
use tokio::sync::broadcast;

/// How many changes a reader may be behind. Then its stream ends, and it asks again.
const BACKLOG: usize = 4096;
/// How many of the first lines are sent together.
const LINES_AT_ONCE: usize = 64;
/// The longest line. Nodes write what is in it, and it is kept and sent many times.
const MAX_LINE_BYTES: usize = 8 * 1024;
/// The prefix of the annotations in which nodes tell each other about their networks.
const ANNOTATIONS: &str = "quorate.dev/network-";
/// The conditions that other nodes read.
const CONDITIONS: [&str; 2] = ["Ready", "NetworkUnavailable"];

/// The line of each node, and the readers of changes. Both change together.
#[derive(Debug)]
struct State {
    lines: BTreeMap<String, Bytes>,
    changes: broadcast::Sender<Bytes>,
}

/// Follows the nodes in a cache for any number of readers.
#[derive(Debug)]
pub(super) struct NodeLines {
    state: Arc<Mutex<State>>,
    _following: Task<()>,
}

impl NodeLines {
    pub(super) fn start(cache: &Cache) -> Self {
        let (snapshot, changes) = cache.subscribe();
        let nodes = snapshot.objects(&kind());
        let lines = nodes.map(|node| (node.metadata.name.clone(), reduced(&node))).collect();
        let state = Arc::new(Mutex::new(State { lines, changes: broadcast::Sender::new(BACKLOG) }));
        Self { _following: spawn(follow(changes, Arc::clone(&state))), state }
    }

    /// Sends all nodes first, and then every change.
    pub(super) fn stream(&self, clock: SharedClock) -> BoxStream<'static, Bytes> {
        let state = self.state.lock();
        // The readers share the lines, and join only those that they are about to send.
        let all: Vec<Bytes> =
            state.lines.values().cloned().chain([Bytes::from_static(b".\n")]).collect();
        let all = iter(all).chunks(LINES_AT_ONCE).map(|lines| Bytes::from(lines.concat()));
        let next = |(mut changes, clock): (broadcast::Receiver<Bytes>, SharedClock)| async move {
            let text = match timeout(&*clock, KEEPALIVE_INTERVAL, changes.recv()).await {
                Some(received) => received.ok()?,
                None => Bytes::from_static(b"\n"),
            };
            Some((text, (changes, clock)))
        };
        all.chain(unfold((state.changes.subscribe(), clock), next)).boxed()
    }
}

fn kind() -> GroupKind {
    GroupKind::new("", "Node")
}

/// Updates the lines until the cache is gone.
async fn follow(changes: Changes, state: Arc<Mutex<State>>) {
    let mut changes = changes.only_if(|change| change.kind.kind == "Node");
    let kind = kind();
    while let Some(update) = changes.next().await {
        for change in update.changes.iter().filter(|change| change.kind == kind) {
            let (name, now) = (&change.key.name, change.new.as_deref().map(reduced));
            let mut state = state.lock();
            let text = match now {
                Some(now) if state.lines.get(name) == Some(&now) => continue,
                Some(now) => {
                    state.lines.insert(name.clone(), now.clone());
                    now
                }
                None => {
                    state.lines.remove(name);
                    let metadata = json!({ "name": name });
                    line("-", &json!({ "apiVersion": "v1", "kind": "Node", "metadata": metadata }))
                }
            };
            // It fails if nobody reads.
            let _ = state.changes.send(text);
        }
    }
    // Ends the streams.
    state.lock().changes = broadcast::Sender::new(1);
}

fn reduced(node: &Object) -> Bytes {
    let annotations = node.metadata.annotations.iter();
    let annotations: BTreeMap<_, _> =
        annotations.filter(|(name, _)| name.starts_with(ANNOTATIONS)).collect();
    let conditions = node.pointer("/status/conditions").and_then(Value::as_array);
    let conditions: Value = (conditions.into_iter().flatten())
        .filter(|it| it["type"].as_str().is_some_and(|name| CONDITIONS.contains(&name)))
        .map(|it| json!({ "type": it["type"], "status": it["status"], "reason": it["reason"] }))
        .collect();
    let metadata = &node.metadata;
    let metadata = json!({
        "name": metadata.name, "uid": metadata.uid,
        "creationTimestamp": metadata.creation_timestamp, "annotations": annotations,
    });
    let status = json!({
        "addresses": node.pointer("/status/addresses"), "conditions": conditions,
        "daemonEndpoints": node.pointer("/status/daemonEndpoints"),
    });
    let spec = json!({ "podCIDR": node.pointer("/spec/podCIDR") });
    let node = json!({ "apiVersion": "v1", "kind": "Node", "metadata": metadata, "spec": spec, "status": status });
    let text = line("", &node);
    if text.len() <= MAX_LINE_BYTES {
        return text;
    }
    // Without an address, the node is reached by nobody.
    let metadata = json!({ "name": node["metadata"]["name"] });
    line("", &json!({ "apiVersion": "v1", "kind": "Node", "metadata": metadata, "spec": spec }))
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_kinds::Node;
    use quorate_resources::ObjectKey;

    #[tokio::test]
    async fn a_routine_update_of_a_status_is_sent_to_nobody() {
        let (cache, feeder) = Cache::builder().synced(Arc::new(quorate_kinds::registry()), []);
        let put = |name: &str, address: &str, beat: u8| {
            let ready = json!({ "type": "Ready", "status": "True",
                "lastHeartbeatTime": format!("2026-01-01T00:00:0{beat}Z") });
            let status = json!({ "addresses": [{ "type": "InternalIP", "address": address }],
                "conditions": [ready], "images": [{ "sizeBytes": beat }] });
            let node = json!({ "apiVersion": "v1", "kind": "Node", "metadata": { "name": name },
                "spec": { "podCIDR": "10.64.0.0/24" }, "status": status });
            feeder.put(Object::from_value(node).unwrap());
        };
        put("a", "192.168.7.1", 0);
        let lines = NodeLines::start(&cache);
        let mut sent = lines.stream(quorate_seams::Seams::system().clock);
        let mut next = async || String::from_utf8(sent.next().await.unwrap().to_vec()).unwrap();
        let all = next().await;
        let first: Object = serde_json::from_str(all.strip_suffix(".\n").unwrap()).unwrap();
        let spec = first.decode::<Node>().unwrap().spec.unwrap();
        assert_eq!(spec.pod_cidr.as_deref(), Some("10.64.0.0/24"));

        put("a", "192.168.7.1", 1);
        put("b", "192.168.7.2", 1);
        assert!(next().await.contains("192.168.7.2"));
        put("a", "192.168.7.3", 2);
        assert!(next().await.contains("192.168.7.3"));
        put("a", &"1".repeat(MAX_LINE_BYTES), 3);
        assert!(next().await.len() < 200);
        feeder.remove(&kind(), ObjectKey::cluster("b"));
        assert!(next().await.starts_with('-'));
    }
}
