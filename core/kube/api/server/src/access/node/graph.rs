//! Which node needs which object: the pods that are bound to nodes, and the objects to which these refer.
//!
//! The graph is built when the first node sends a request, and then follows the store. A request that it allows does
//! not wait. One that it does not allow is decided again once the graph has everything that the store had when the
//! request came, so a node can read a pod's Secrets as soon as it sees the pod.

use super::MIRROR;
use futures::{FutureExt, StreamExt};
use quorate_resources::pod::{references, view};
use quorate_resources::{Error, Excerpt, GroupKind, Object, ObjectKey, Objects, decode_unmanaged};
use quorate_seams::sync::RwLock;
use quorate_seams::timeout;
use quorate_store::{
    Event, EventKind, KeyValue, ProgressRequester, RangeRequest, WatchBatch, WatchRequest,
    WatchStream,
};
use quorate_types::Revision;
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::future::Future;
use std::time::Duration;
use tokio::sync::{Mutex, watch};

/// How long the graph may take to catch up with the store. After that, the known state decides.
const SYNC_TIMEOUT: Duration = Duration::from_secs(2);
/// How long to wait before asking a member of the store that was behind for its progress again.
const PROGRESS_INTERVAL: Duration = Duration::from_millis(5);

/// The name of an object in the graph. All objects are of the core group.
pub(super) fn place(kind: &str, namespace: &str, name: &str) -> String {
    [kind, "/", namespace, "/", name].concat()
}

/// The pods and their references, at one revision.
#[derive(Debug, Default)]
pub(super) struct Edges {
    pods: HashMap<ObjectKey, Bound>,
    /// How many pods of each node refer to an object, by [`place`].
    named: HashMap<String, BTreeMap<String, usize>>,
}

/// A pod that is bound to a node.
#[derive(Debug)]
struct Bound {
    node: String,
    names: BTreeSet<String>,
}

impl Edges {
    /// The node of a pod.
    pub(super) fn node_of(&self, pod: &ObjectKey) -> Option<&str> {
        self.pods.get(pod).map(|bound| bound.node.as_str())
    }

    /// Whether a pod of a node refers to an object.
    pub(super) fn is_named_on(&self, node: &str, object: &str) -> bool {
        self.named.get(object).is_some_and(|nodes| nodes.contains_key(node))
    }

    /// The claims of a node's pods.
    pub(super) fn claims_on(&self, node: &str) -> Vec<ObjectKey> {
        let claims = self.named.iter().filter_map(|(object, nodes)| {
            pod_of(object.as_bytes(), "PersistentVolumeClaim/").filter(|_| nodes.contains_key(node))
        });
        claims.collect()
    }

    fn put(&mut self, pod: &Object) {
        let key = pod.key();
        self.remove(&key);
        let Some(node) = view::spec(pod).bound_node() else { return };
        let names = needs(pod);
        for name in &names {
            *self.named.entry(name.clone()).or_default().entry(node.to_owned()).or_default() += 1;
        }
        self.pods.insert(key, Bound { node: node.to_owned(), names });
    }

    fn take(&mut self, event: &Event, prefix: &str) {
        match event.kind {
            EventKind::Put => {
                if let Some(pod) = readable(&event.kv) {
                    self.put(&pod);
                }
            }
            EventKind::Delete => {
                if let Some(pod) = pod_of(&event.kv.key, prefix) {
                    self.remove(&pod);
                }
            }
        }
    }

    fn remove(&mut self, pod: &ObjectKey) {
        let Some(Bound { node, names }) = self.pods.remove(pod) else { return };
        for name in names {
            let Some(nodes) = self.named.get_mut(&name) else { continue };
            match nodes.get_mut(&node) {
                Some(count) if *count > 1 => *count -= 1,
                _ => drop(nodes.remove(&node)),
            }
            if nodes.is_empty() {
                self.named.remove(&name);
            }
        }
    }
}

/// A pod that cannot be decoded refers to nothing.
fn readable(kv: &KeyValue) -> Option<Object> {
    let read = decode_unmanaged(kv, Excerpt::Whole);
    read.inspect_err(|error| tracing::warn!(%error, "ignoring a pod that cannot be decoded")).ok()
}

/// The pod with this key in the store.
fn pod_of(key: &[u8], prefix: &str) -> Option<ObjectKey> {
    let (namespace, name) = std::str::from_utf8(key).ok()?.strip_prefix(prefix)?.split_once('/')?;
    Some(ObjectKey::namespaced(namespace, name))
}

/// The objects that a pod gives its node access to. Mirror pods give none: nodes create them, in any namespace.
fn needs(pod: &Object) -> BTreeSet<String> {
    if pod.metadata.annotations.contains_key(MIRROR) {
        return BTreeSet::new();
    }
    let namespace = pod.metadata.namespace.as_deref().unwrap_or_default();
    let references = references(pod).into_iter();
    let mut names: BTreeSet<String> =
        references.map(|(kind, key)| place(&kind.kind, namespace, &key.name)).collect();
    names.insert(place("ServiceAccount", namespace, account(pod)));
    names
}

/// The service account of a pod.
fn account(pod: &Object) -> &str {
    let name = view::spec(pod).service_account_name();
    name.filter(|name| !name.is_empty()).unwrap_or("default")
}

/// Follows the pods of a store.
///
/// Requests only read the edges, and lock them briefly. A request that needs newer ones processes the watch events,
/// one request at a time. The others continue with the existing edges, or wait until those that they need have been
/// added.
pub(super) struct NodeGraph {
    objects: Objects,
    /// `None` until the first node asks.
    edges: RwLock<Option<Edges>>,
    /// The edges contain all changes up to this revision.
    seen: watch::Sender<Revision>,
    follower: Mutex<Option<PodWatch>>,
}

/// The watch of pods.
struct PodWatch {
    changes: WatchStream,
    progress: ProgressRequester,
    /// Whether the store is in this process, where asking for progress costs nothing.
    is_local: bool,
    /// The prefix of the keys of all pods.
    prefix: String,
}

impl std::fmt::Debug for NodeGraph {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("NodeGraph").field("seen", &self.seen).finish_non_exhaustive()
    }
}

impl NodeGraph {
    pub(super) fn new(objects: Objects) -> Self {
        let (edges, seen) = (RwLock::default(), watch::Sender::new(Revision::NONE));
        Self { objects, edges, seen, follower: Mutex::default() }
    }

    /// Whether something is in the graph, after processing all received events. Never waits: while another request
    /// processes events, it uses the existing edges, and if the graph does not follow the store, the answer is no.
    pub(super) fn has_now(&self, has: impl Fn(&Edges) -> bool) -> bool {
        let follows =
            self.follower.try_lock().map_or(true, |mut place| self.apply_pending(&mut place));
        follows && self.found(|edges| has(edges).then_some(())).is_some()
    }

    /// Finds something in the graph, after processing all received events.
    ///
    /// # Errors
    /// The pods cannot be read.
    pub(super) async fn look<T>(
        &self,
        find: impl Fn(&Edges) -> Option<T>,
    ) -> Result<Option<T>, Error> {
        self.follow().await?;
        Ok(self.found(find))
    }

    /// Finds something in the graph. If it is not there, catches up with the store first.
    ///
    /// # Errors
    /// The pods cannot be read.
    pub(super) async fn find<T>(
        &self,
        find: impl Fn(&Edges) -> Option<T>,
    ) -> Result<Option<T>, Error> {
        self.follow().await?;
        if let Some(found) = self.found(&find) {
            return Ok(Some(found));
        }
        let wanted = self.objects.store().status().revision;
        if let Some(caught_up) = self.in_time(self.catch_up(wanted)).await {
            caught_up?;
        }
        Ok(self.found(find))
    }

    fn found<T>(&self, find: impl Fn(&Edges) -> Option<T>) -> Option<T> {
        find(self.edges.read().as_ref()?)
    }

    async fn in_time<T>(&self, work: impl Future<Output = T>) -> Option<T> {
        timeout(&*self.objects.seams().clock, SYNC_TIMEOUT, work).await
    }

    /// Processes all received events, unless another request is doing so.
    async fn follow(&self) -> Result<(), Error> {
        if self.found(|_| Some(())).is_some() {
            let Ok(mut place) = self.follower.try_lock() else { return Ok(()) };
            return self.take_ready(&mut place).await;
        }
        let built = async { self.take_ready(&mut *self.follower.lock().await).await };
        self.in_time(built)
            .await
            .unwrap_or_else(|| Err(unavailable("the node authorizer is still loading pods")))
    }

    async fn take_ready(&self, place: &mut Option<PodWatch>) -> Result<(), Error> {
        if !self.apply_pending(place) {
            let wanted = self.objects.store().status().revision;
            if place.is_none() {
                *place = Some(self.start().await?);
                return Ok(());
            }
            let caught_up = self.in_time(self.take_until(place, wanted)).await;
            caught_up
                .unwrap_or_else(|| Err(unavailable("the node authorizer is behind the store")))?;
        }
        Ok(())
    }

    /// Processes all received events; returns whether the watch goes on and is not behind. One that was not polled for
    /// long has to wait for the store's history, which may withdraw what the graph allows.
    fn apply_pending(&self, place: &mut Option<PodWatch>) -> bool {
        let local = place.as_ref().filter(|follower| follower.is_local);
        let wanted = local.map_or(Revision::NONE, |_| self.objects.store().status().revision);
        let is_current = || *self.seen.borrow() >= wanted;
        if let Some(follower) = local.filter(|_| !is_current()) {
            follower.progress.request();
        }
        while let Some(follower) = place {
            let Some(batch) = follower.changes.next().now_or_never() else { return is_current() };
            if self.take(batch, &follower.prefix).is_err() {
                *place = None;
            }
        }
        false
    }

    /// Waits until the changes up to a revision are in the graph, whoever adds them.
    async fn catch_up(&self, wanted: Revision) -> Result<(), Error> {
        let mut seen = self.seen.subscribe();
        let take = async { self.take_until(&mut *self.follower.lock().await, wanted).await };
        tokio::select! {
            biased;
            _ = seen.wait_for(|seen| *seen >= wanted) => Ok(()),
            caught_up = take => caught_up,
        }
    }

    async fn take_until(
        &self,
        place: &mut Option<PodWatch>,
        wanted: Revision,
    ) -> Result<(), Error> {
        while *self.seen.borrow() < wanted {
            let Some(follower) = &mut *place else {
                *place = Some(self.start().await?);
                continue;
            };
            follower.progress.request();
            let batch = follower.changes.next().await;
            match self.take(batch, &follower.prefix) {
                Ok(true) => {}
                // The watch may come from another member than the status, and lag behind it.
                Ok(false) if *self.seen.borrow() < wanted => {
                    self.objects.seams().clock.sleep(PROGRESS_INTERVAL).await;
                }
                Ok(false) => {}
                Err(error) => {
                    *place = None;
                    return Err(error);
                }
            }
        }
        Ok(())
    }

    /// Reads all pods and starts a watch. The former edges stay until that is done.
    async fn start(&self) -> Result<PodWatch, Error> {
        let (objects, kind) = (&self.objects, GroupKind::new("", "Pod"));
        let prefix = objects.registry().require(&kind)?.storage_prefix();
        let found = objects.store().range(RangeRequest::prefix(prefix.clone())).await?;
        let mut edges = Edges::default();
        found.kvs.iter().filter_map(readable).for_each(|pod| edges.put(&pod));
        let progress = ProgressRequester::new();
        let request = WatchRequest::new(objects.key_range(&kind, None)?);
        let request = request.from(found.revision.next()).with_progress_requester(&progress);
        let mut opening = objects.store().watch(request);
        let (changes, is_local) = match (&mut opening).now_or_never() {
            Some(opened) => (opened?, true),
            None => (opening.await?, false),
        };
        *self.edges.write() = Some(edges);
        self.advance(found.revision);
        Ok(PodWatch { changes, progress, is_local, prefix })
    }

    /// Adds a batch of events; returns whether it contains any.
    fn take(
        &self,
        batch: Option<Result<WatchBatch, quorate_store::Error>>,
        prefix: &str,
    ) -> Result<bool, Error> {
        let batch = batch.ok_or_else(|| unavailable("the watch of pods has ended"))??;
        if let Some(edges) = &mut *self.edges.write() {
            batch.events.iter().for_each(|event| edges.take(event, prefix));
        }
        if !batch.more {
            self.advance(batch.revision);
        }
        Ok(!batch.events.is_empty())
    }

    fn advance(&self, revision: Revision) {
        self.seen.send_if_modified(|seen| {
            let newer = revision > *seen;
            *seen = revision.max(*seen);
            newer
        });
    }
}

fn unavailable(reason: &str) -> Error {
    quorate_store::Error::unavailable(reason).into()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::access::tests::{create, in_shop, objects};
    use quorate_resources::DeleteOptions;
    use serde_json::json;

    /// The nodes whose pods refer to an object.
    fn nodes_of(edges: &Edges, object: &str) -> Vec<String> {
        edges.named.get(object).into_iter().flat_map(BTreeMap::keys).cloned().collect()
    }

    #[tokio::test]
    async fn edges_follow_the_references_of_pods() {
        let (_, objects) = objects();
        create(&objects, in_shop("Namespace", "shop")).await;
        let graph = NodeGraph::new(objects.clone());
        let keys = place("Secret", "shop", "keys");
        let nodes = async || {
            let found =
                graph.find(|edges| Some(nodes_of(edges, &keys)).filter(|nodes| !nodes.is_empty()));
            found.await.unwrap().unwrap_or_default()
        };
        assert!(nodes().await.is_empty());
        for (name, node) in [("a", "one"), ("b", "one"), ("c", "two"), ("d", "")] {
            let container = json!({ "name": "main", "image": "web",
                "envFrom": [{ "secretRef": { "name": "keys" } }] });
            let mut pod = in_shop("Pod", name);
            pod["spec"] = json!({ "containers": [container] });
            if !node.is_empty() {
                pod["spec"]["nodeName"] = json!(node);
            }
            create(&objects, pod).await;
        }
        // The graph may find the first node before it has the others.
        let all = async || {
            let both =
                graph.find(|edges| Some(nodes_of(edges, &keys)).filter(|nodes| nodes.len() == 2));
            both.await.unwrap()
        };
        assert_eq!(all().await.unwrap(), ["one", "two"]);
        let delete = async |name: &str| {
            let (kind, key) = (GroupKind::new("", "Pod"), ObjectKey::namespaced("shop", name));
            let now = DeleteOptions { grace_seconds: Some(0), ..DeleteOptions::default() };
            objects.delete(&kind, &key, now).await.unwrap();
        };
        delete("a").await;
        assert!(all().await.is_some(), "another pod of the node names it, too");
        delete("b").await;
        assert_eq!(all().await, None);
        assert_eq!(nodes().await, ["two"]);
        let pod = ObjectKey::namespaced("shop", "c");
        let node = graph.find(|edges| edges.node_of(&pod).map(str::to_owned)).await.unwrap();
        assert_eq!(node.as_deref(), Some("two"));
    }

    #[tokio::test]
    async fn a_lookup_does_not_wait_for_unrelated_changes() {
        let (_, objects) = objects();
        create(&objects, in_shop("Namespace", "shop")).await;
        let mut pod = in_shop("Pod", "a");
        pod["spec"] =
            json!({ "nodeName": "one", "containers": [{ "name": "main", "image": "web" }] });
        create(&objects, pod).await;
        let graph = NodeGraph::new(objects);
        let pod = ObjectKey::namespaced("shop", "a");
        let known = async || graph.find(|edges| edges.node_of(&pod).map(str::to_owned)).await;
        assert_eq!(known().await.unwrap().as_deref(), Some("one"));
        // The clock stands still, so waiting for an impossible revision never ends.
        tokio::select! {
            biased;
            _ = graph.catch_up(Revision(i64::MAX)) => panic!("there is no such revision"),
            found = known() => assert_eq!(found.unwrap().as_deref(), Some("one")),
        }
    }
}
