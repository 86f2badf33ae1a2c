//! What nodes in other processes need to know about the rest of the cluster: the pods that NetworkPolicies select, the
//! objects behind Ingresses, the cluster's address ranges, and the other nodes.
//!
//! ```text
//! GET /quorate/network          a line for each object and each change, for as long as it is read
//!     ?nodes=a,b                of the pods, only those that a machine with these nodes needs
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
mod view;

use crate::serving::Storage;
use bytes::Bytes;
use futures::stream::{BoxStream, iter, unfold};
use futures::{FutureExt, StreamExt};
use nodes::NodeLines;
use quorate_macros::async_impl;
use quorate_reconcile::{Cache, Subscription};
use quorate_seams::{SharedClock, Task, spawn, timeout};
use quorate_server::{PathReply, PathRequest, Paths};
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tokio::sync::watch;
use view::{LiveView, Machine, View};

const PATH: &str = "/quorate/network";
const NODES_PATH: &str = "/quorate/network/nodes";
/// Changes within this time are sent together.
const BATCH_INTERVAL: Duration = Duration::from_millis(20);
/// After this time without a change, an empty line shows that the connection is alive.
const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(20);

type Lines = Arc<View>;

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
            let changes = changes.only_if(|_| true);
            changes.select(view::filter(&snapshot));
            let live = LiveView::read(&snapshot, self.ingresses);
            let (sender, known) = watch::channel(Arc::new(live.view.clone()));
            let following = follow(changes, Arc::clone(&self.clock), live, sender);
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
            "GET" => {
                let nodes = request
                    .parameter("nodes")
                    .map(|all| all.split(',').map(str::to_owned).collect());
                PathReply::watch(lines(self.known(), nodes, Arc::clone(&self.clock)))
            }
            _ => PathReply::refused(405, format!("{} supports only GET", request.path)),
        }
    }
}

/// Updates the lines until the cache is gone.
async fn follow(
    mut changes: Subscription,
    clock: SharedClock,
    mut live: LiveView,
    known: watch::Sender<Lines>,
) {
    while let Some(first) = changes.next_merged().await {
        let mut is_changed = live.apply(&first.snapshot, &first.changes);
        clock.sleep(BATCH_INTERVAL).await;
        if let Some(Some(later)) = changes.next_merged().now_or_never() {
            is_changed |= live.apply(&later.snapshot, &later.changes);
        }
        if is_changed {
            known.send_replace(Arc::new(live.view.clone()));
        }
    }
}

fn line(sign: &str, object: &serde_json::Value) -> Bytes {
    format!("{sign}{object}\n").into()
}

/// Sends all objects first, and then every change.
fn lines(
    mut known: watch::Receiver<Lines>,
    machine: Machine,
    clock: SharedClock,
) -> BoxStream<'static, Bytes> {
    let sent = Lines::clone(&known.borrow_and_update());
    let all = [&sent.since(&View::default(), &machine)[..], b".\n"].concat();
    let changes =
        unfold((Reader { known, machine, sent }, clock), |(mut reader, clock)| async move {
            let text = timeout(&*clock, KEEPALIVE_INTERVAL, reader.next()).await;
            Some((text.unwrap_or(Some(Bytes::from_static(b"\n")))?, (reader, clock)))
        });
    iter([Bytes::from(all)]).chain(changes).boxed()
}

struct Reader {
    known: watch::Receiver<Lines>,
    machine: Machine,
    sent: Lines,
}

impl Reader {
    /// Waits for changes that concern this reader; `None` once the task that follows the cluster has ended.
    async fn next(&mut self) -> Option<Bytes> {
        loop {
            self.known.changed().await.ok()?;
            let now = Lines::clone(&self.known.borrow_and_update());
            let text = now.since(&self.sent, &self.machine);
            self.sent = now;
            if !text.is_empty() {
                return Some(text);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_resources::{GroupKind, Object, ObjectKey};
    use serde_json::json;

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
        let mut sent = lines(paths.known(), None, clock);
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

    #[tokio::test]
    async fn a_node_hears_only_of_its_pods_their_peers_and_endpoints() {
        let (cache, feeder) = Cache::builder().synced(Arc::new(quorate_kinds::registry()), []);
        let put = |version: &str, kind: &str, name: &str, mut object: serde_json::Value| {
            (object["apiVersion"], object["kind"]) = (version.into(), kind.into());
            object["metadata"] =
                json!({ "name": name, "namespace": "a", "labels": { "app": name } });
            feeder.put(Object::from_value(object).unwrap());
        };
        let pod = |name: &str, node: &str, host: u8| {
            let status = json!({ "podIP": format!("10.20.1.{host}") });
            put(
                "v1",
                "Pod",
                name,
                json!({ "spec": { "nodeName": node, "containers": [] }, "status": status }),
            );
        };
        let app = |name: &str| json!({ "matchLabels": { "app": name } });
        let closed = json!({ "podSelector": {}, "policyTypes": ["Ingress", "Egress"] });
        let open = json!({ "podSelector": app("db"), "ingress": [{ "from": [{ "podSelector": app("web") }] }] });
        put("networking.k8s.io/v1", "NetworkPolicy", "closed", json!({ "spec": closed }));
        put("networking.k8s.io/v1", "NetworkPolicy", "open", json!({ "spec": open }));
        pod("web", "far", 2);
        let (snapshot, mut changes) = cache.subscribe();
        let mut live = LiveView::read(&snapshot, false);
        let (sender, known) = watch::channel(Arc::new(live.view.clone()));
        let mut sent =
            lines(known, Some(["edge".to_owned()].into()), quorate_seams::ManualClock::new());
        let mut next = || {
            while let Some(Some(update)) = changes.next().now_or_never() {
                live.apply(&update.snapshot, &update.changes);
            }
            sender.send_replace(Arc::new(live.view.clone()));
            let text = sent.next().now_or_never()??;
            let objects =
                text.split(|byte| *byte == b'\n').flat_map(serde_json::from_slice::<Object>);
            Some(objects.map(|it| it.metadata.name).collect::<Vec<_>>().join(" "))
        };
        assert_eq!(next().unwrap(), "closed open");
        (10..80).for_each(|host| pod(&format!("batch-{host}"), "far", host));
        assert_eq!(next(), None);
        pod("db", "edge", 3);
        assert_eq!(next().unwrap(), "web db");
        let endpoints = json!({ "endpoints": [{ "addresses": ["10.20.1.17"] }] });
        put("discovery.k8s.io/v1", "EndpointSlice", "batch", endpoints);
        assert_eq!(next().unwrap(), "batch-17");
    }
}
