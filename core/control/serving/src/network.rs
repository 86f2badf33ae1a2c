//! What nodes in other processes need to know about the rest of the cluster: the pods that NetworkPolicies select, the
//! objects behind Ingresses, the cluster's address ranges, and the other nodes.
//!
//! ```text
//! GET /quorate/network          a line for each object and each change, for as long as it is read
//! GET /quorate/network/nodes    the same for the nodes
//!
//! {…}                      an object is there, or is different now
//! -{…}                     it is gone; only its name is sent
//! .                        everything has been sent that there is
//!                          an empty line: nothing is new
//! ```
//!
//! Invariant: objects are reduced to the fields that this purpose needs; pods come without their environment, for
//! example.

mod nodes;

use crate::Storage;
use bytes::Bytes;
use futures::stream::{BoxStream, unfold};
use futures::{FutureExt, StreamExt};
use nodes::NodeLines;
use quorate_macros::async_impl;
use quorate_network::{DeclaredCidrs, policy};
use quorate_reconcile::{Cache, Changes, Snapshot};
use quorate_resources::{GroupKind, Object, ObjectKey};
use quorate_seams::{SharedClock, Task, spawn, timeout};
use quorate_server::{PathReply, PathRequest, Paths};
use serde_json::json;
use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tokio::sync::watch;

const PATH: &str = "/quorate/network";
const NODES_PATH: &str = "/quorate/network/nodes";
/// Changes within this time are sent together.
const BATCH_INTERVAL: Duration = Duration::from_millis(20);
/// After this time without a change, an empty line shows that the connection is alive.
const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(20);
/// The kinds whose changes matter.
const KINDS: [&str; 9] = [
    "EndpointSlice",
    "Ingress",
    "IngressClass",
    "Namespace",
    "NetworkPolicy",
    "Pod",
    "Secret",
    "Service",
    "ServiceCIDR",
];

/// The line of each object, in the order in which they are sent: objects before those that refer to them, and
/// namespaces last.
type Lines = Arc<BTreeMap<(u8, GroupKind, ObjectKey), Bytes>>;

/// Streams the objects behind NetworkPolicies and Ingresses to every node that requests them.
#[derive(Debug)]
pub struct NetworkPaths {
    cache: Arc<Cache>,
    clock: SharedClock,
    ingresses: bool,
    /// The current lines. They are maintained from the first request on.
    known: OnceLock<(watch::Receiver<Lines>, Task<()>)>,
    nodes: OnceLock<NodeLines>,
}

impl NetworkPaths {
    /// `ingresses`: whether nodes serve Ingresses.
    pub fn new(storage: &Storage, ingresses: bool) -> Self {
        Self {
            cache: Arc::clone(&storage.cache),
            clock: Arc::clone(&storage.objects.seams().clock),
            ingresses,
            known: OnceLock::new(),
            nodes: OnceLock::new(),
        }
    }

    fn known(&self) -> watch::Receiver<Lines> {
        let begin = || {
            let (snapshot, changes) = self.cache.subscribe();
            let (sender, known) = watch::channel(Arc::new(read(&snapshot, self.ingresses)));
            let following = follow(changes, Arc::clone(&self.clock), self.ingresses, sender);
            (known, spawn(following))
        };
        self.known.get_or_init(begin).0.clone()
    }
}

#[async_impl]
impl Paths for NetworkPaths {
    fn contains(&self, path: &str) -> bool {
        path == PATH || path == NODES_PATH
    }

    async fn answer(&self, request: PathRequest<'_>) -> PathReply {
        match request.method {
            "GET" if request.path == NODES_PATH => {
                let nodes = self.nodes.get_or_init(|| NodeLines::start(&self.cache));
                PathReply::watch(nodes.stream(Arc::clone(&self.clock)))
            }
            "GET" => PathReply::watch(lines(self.known(), Arc::clone(&self.clock))),
            _ => PathReply::refused(405, format!("{} supports only GET", request.path)),
        }
    }
}

/// Updates the lines until the cache is gone.
async fn follow(
    mut changes: Changes,
    clock: SharedClock,
    ingresses: bool,
    known: watch::Sender<Lines>,
) {
    while let Some(update) = changes.next().await {
        let mut kinds = update.changes.iter().map(|change| change.kind.kind.as_str());
        if !kinds.any(|kind| KINDS.contains(&kind)) {
            continue;
        }
        clock.sleep(BATCH_INTERVAL).await;
        while let Some(Some(_)) = changes.next().now_or_never() {}
        let now = Arc::new(read(changes.seen(), ingresses));
        known.send_if_modified(|known| {
            let differs = *known != now;
            *known = now;
            differs
        });
    }
}

fn read(snapshot: &Snapshot, ingresses: bool) -> BTreeMap<(u8, GroupKind, ObjectKey), Bytes> {
    let ingresses = if ingresses { quorate_ingress::view(snapshot) } else { Vec::new() };
    let order = |object: &Object| {
        let order = match object.kind.as_str() {
            "Namespace" => 2,
            "Ingress" | "NetworkPolicy" => 1,
            _ => 0,
        };
        (order, object.group_kind(), object.key())
    };
    let mut view = policy::view(snapshot);
    let is_default = |it: &&mut Object| it.kind == "Namespace" && it.metadata.name == "default";
    if let Some(namespace) = view.iter_mut().find(is_default) {
        namespace.metadata.annotations = DeclaredCidrs::read(snapshot).annotations();
    }
    let all = view.into_iter().chain(ingresses);
    all.map(|object| (order(&object), line("", &json!(object)))).collect()
}

fn line(sign: &str, object: &serde_json::Value) -> Bytes {
    format!("{sign}{object}\n").into()
}

/// Sends all objects first, and then every change.
fn lines(known: watch::Receiver<Lines>, clock: SharedClock) -> BoxStream<'static, Bytes> {
    let next = |(mut known, clock, sent): (watch::Receiver<Lines>, SharedClock, Option<Lines>)| async move {
        let Some(sent) = sent else {
            let all = Lines::clone(&known.borrow_and_update());
            let text = [&difference(&Lines::default(), &all)[..], b".\n"].concat();
            return Some((text.into(), (known, clock, Some(all))));
        };
        match timeout(&*clock, KEEPALIVE_INTERVAL, known.changed()).await {
            Some(Ok(())) => {
                let now = Lines::clone(&known.borrow_and_update());
                Some((difference(&sent, &now), (known, clock, Some(now))))
            }
            // The task that follows the cluster has ended.
            Some(Err(_)) => None,
            None => Some((Bytes::from_static(b"\n"), (known, clock, Some(sent)))),
        }
    };
    unfold((known, clock, None), next).boxed()
}

/// The lines that turn one state into the other.
fn difference(old: &Lines, new: &Lines) -> Bytes {
    let mut text = Vec::new();
    // Objects are removed before those that they refer to.
    for (_, kind, key) in old.keys().rev().filter(|order| !new.contains_key(*order)) {
        let metadata = json!({ "name": key.name, "namespace": key.namespace });
        // Only an object with a version can be decoded; which one does not matter here.
        let version = if kind.group.is_empty() { "v1" } else { &format!("{}/v1", kind.group) };
        let gone = json!({ "apiVersion": version, "kind": kind.kind, "metadata": metadata });
        text.extend_from_slice(&line("-", &gone));
    }
    for (_, line) in new.iter().filter(|(order, line)| old.get(*order) != Some(*line)) {
        text.extend_from_slice(line);
    }
    text.into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_stream_sends_all_objects_and_then_changes() {
        let (cache, feeder) = Cache::builder().synced(Arc::new(quorate_kinds::registry()), []);
        let put = |kind: &str, name: &str| {
            let version = if kind == "NetworkPolicy" { "networking.k8s.io/v1" } else { "v1" };
            let metadata =
                json!({ "name": name, "namespace": (kind != "Namespace").then_some("a") });
            let spec = match kind {
                "Pod" => json!({ "containers": [{ "name": "c", "env": [{ "name": "KEY" }] }] }),
                _ => json!({ "podSelector": {} }),
            };
            let object =
                json!({ "apiVersion": version, "kind": kind, "metadata": metadata, "spec": spec });
            feeder.put(Object::from_value(object).unwrap());
        };
        put("Namespace", "a");
        put("Pod", "web");
        let clock = quorate_seams::Seams::system().clock;
        let (known, nodes) = (OnceLock::new(), OnceLock::new());
        let paths = NetworkPaths { cache, clock: clock.clone(), ingresses: false, known, nodes };
        let mut sent = lines(paths.known(), clock);
        let mut next = async || {
            let text = String::from_utf8(sent.next().await.unwrap().to_vec()).unwrap();
            assert!(!text.contains("KEY"), "{text}");
            let kind = |line: &str| {
                let object = line.trim_start_matches('-');
                let object = serde_json::from_str::<serde_json::Value>(object).unwrap_or_default();
                let kind = object["kind"].as_str().unwrap_or(".").to_owned();
                if line.starts_with('-') { format!("-{kind}") } else { kind }
            };
            text.lines().map(kind).collect::<Vec<_>>()
        };
        assert_eq!(next().await, ["Namespace", "."], "without policies nobody needs pods");
        put("NetworkPolicy", "closed");
        assert_eq!(next().await, ["Pod", "NetworkPolicy"]);
        let policy = GroupKind::new("networking.k8s.io", "NetworkPolicy");
        feeder.remove(&policy, ObjectKey::namespaced("a", "closed"));
        assert_eq!(next().await, ["-NetworkPolicy", "-Pod"]);
    }
}
