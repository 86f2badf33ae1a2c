//! The pods of other nodes and the objects behind Ingresses, which servers stream to this node (see `quorate_control_plane::serving`)
//! and which have a cache of their own. Also runs the Ingress proxy.

use hyper::StatusCode;
use quorate_agent::{Agent, PodAddresses};
use quorate_api_client::{Call, Client};
use quorate_ingress::{CONDITION, IngressOptions, IngressProxy};
use quorate_kinds::IngressClass;
use quorate_network::{Activator, is_local};
use quorate_reconcile::{Feeder, Snapshot, SyncingCache};
use quorate_resources::Object;
use quorate_seams::{Seams, SharedClock};
use quorate_types::{GroupKind, ObjectKey};
use std::collections::BTreeSet;
use std::io;
use std::sync::Arc;
use std::time::Duration;

const PATH: &str = "/quorate/network";
/// Pause before the next request to a server.
pub(crate) const RETRY_INTERVAL: Duration = Duration::from_secs(1);
/// The time limit of one wait for an IngressClass; the wait is then repeated.
const WAIT_TIMEOUT: Duration = Duration::from_secs(3600);

type ObjectId = (GroupKind, ObjectKey);

/// The kind that stands for the whole stream: it is marked as synced once all objects have arrived.
pub(crate) fn kind() -> GroupKind {
    GroupKind::new("networking.k8s.io", "NetworkPolicy")
}

/// Fills the cache from any server that answers. Runs for as long as it is polled.
///
/// With the `name` of this node, and all nodes in the cache, it asks only for the pods that this machine needs.
pub(crate) async fn follow(
    client: Client,
    feeder: Arc<Feeder>,
    cache: SyncingCache,
    name: Option<String>,
    clock: SharedClock,
) {
    let mut streamed = StreamedObjects::new(feeder, kind());
    let mut nodes = Vec::from_iter(name);
    loop {
        let path = if nodes.is_empty() {
            PATH.to_owned()
        } else {
            format!("{PATH}?nodes={}", nodes.join(","))
        };
        tokio::select! {
            () = streamed.follow_while_served(&client, &path, &clock) => {}
            more = neighbours(&cache, &nodes), if !nodes.is_empty() => {
                nodes.extend(more);
                continue;
            }
        }
        // Services must work nevertheless. Without namespaces in the cache, the rules of pods stay as they are.
        streamed.feeder.mark_synced(&kind());
        clock.sleep(RETRY_INTERVAL).await;
    }
}

/// Waits for further nodes on this machine. One proxy serves the pods of them all.
async fn neighbours(cache: &SyncingCache, known: &[String]) -> Vec<String> {
    let neighbour = |node: &Object| {
        let pods: PodAddresses = node.pointer("/spec/podCIDR")?.as_str()?.parse().ok()?;
        let name = &node.metadata.name;
        let is_new = !known.contains(name) && !pods.is_loopback() && is_local(pods.host().into());
        is_new.then(|| name.clone())
    };
    let (snapshot, mut changes) = cache.wait_for_sync().await.subscribe();
    let kind = crate::nodes::kind();
    let mut found: Vec<String> =
        snapshot.objects(&kind).filter_map(|node| neighbour(&node)).collect();
    drop(snapshot);
    while found.is_empty() {
        let Some(update) = changes.next().await else { return std::future::pending().await };
        let nodes = update.changes.iter().filter(|change| change.kind == kind);
        found.extend(nodes.filter_map(|change| neighbour(change.new.as_deref()?)));
    }
    found
}

/// Serves Ingresses on the node's address, and reports in the node's object whether that works.
pub(crate) async fn serve(
    agent: Arc<Agent>,
    client: Client,
    cache: SyncingCache,
    seams: Seams,
    options: IngressOptions,
) {
    let cache = cache.wait_for_sync().await;
    // Without an IngressClass, Ingresses belong to another controller.
    let has_class = |known: &Snapshot| known.list::<IngressClass>().next().map(drop);
    while cache.until(&seams.clock, WAIT_TIMEOUT, has_class).await.is_none() {}
    let report = move |fault| agent.set_condition(CONDITION, fault);
    activate(IngressProxy::start_for_node(&cache, seams, options, report).activator(), &client)
        .await;
}

/// Reports the connections of a proxy to Services that are scaled to zero when they are idle. Never returns.
pub(crate) async fn activate(activator: &Activator, client: &Client) {
    activator.run(|event| async move { client.create(&event).await }).await;
}

/// The objects in the cache that came from a server's stream.
pub(crate) struct StreamedObjects {
    feeder: Arc<Feeder>,
    /// The kind that is marked as synced once all objects have arrived.
    kind: GroupKind,
    known: BTreeSet<ObjectId>,
}

impl StreamedObjects {
    pub(crate) fn new(feeder: Arc<Feeder>, kind: GroupKind) -> Self {
        Self { feeder, kind, known: BTreeSet::new() }
    }

    /// Reads the stream from any server that answers, until a server refuses the stream, as it does while this node has
    /// no certificate or has not registered.
    pub(crate) async fn follow_while_served(
        &mut self,
        client: &Client,
        path: &str,
        clock: &SharedClock,
    ) {
        loop {
            match self.follow(client, path).await {
                Ok(false) => return,
                Ok(true) => {}
                Err(error) => {
                    tracing::debug!(%error, path, "watch of other nodes failed, retrying");
                }
            }
            clock.sleep(RETRY_INTERVAL).await;
        }
    }

    /// Reads one stream, which ends when its server stops. Returns whether the server has served it.
    async fn follow(&mut self, client: &Client, path: &str) -> io::Result<bool> {
        let answer = client.channel().download(&Call::get(path)).await;
        let mut answer = answer.map_err(io::Error::other)?;
        if matches!(answer.status(), StatusCode::NOT_FOUND | StatusCode::FORBIDDEN) {
            return Ok(false);
        }
        if !answer.status().is_success() {
            return Err(io::Error::other(answer.status().to_string()));
        }
        // Objects that the new stream does not contain have been deleted.
        let (mut missing, mut text) = (self.known.clone(), Vec::new());
        while let Some(piece) = answer.next().await? {
            text.extend_from_slice(&piece);
            let Some(end) = text.iter().rposition(|byte| *byte == b'\n') else { continue };
            let rest = text.split_off(end + 1);
            for line in text.split(|byte| *byte == b'\n') {
                self.take(line, &mut missing)?;
            }
            text = rest;
        }
        Ok(true)
    }

    fn take(&mut self, line: &[u8], missing: &mut BTreeSet<ObjectId>) -> io::Result<()> {
        match line {
            [] => {}
            b"." => {
                std::mem::take(missing).into_iter().rev().for_each(|id| self.remove(id));
                self.feeder.mark_synced(&self.kind);
            }
            [b'-', name @ ..] => {
                let object: Object = serde_json::from_slice(name)?;
                self.remove((object.group_kind(), object.key()));
            }
            _ => {
                let object: Object = serde_json::from_slice(line)?;
                let id = (object.group_kind(), object.key());
                missing.remove(&id);
                self.put(id, object);
            }
        }
        Ok(())
    }

    fn put(&mut self, id: ObjectId, mut object: Object) {
        let snapshot = self.feeder.snapshot();
        let known = snapshot.object(&id.0, &id.1);
        object.metadata.resource_version =
            known.as_ref().and_then(|known| known.metadata.resource_version);
        if known.is_none_or(|known| *known != object) {
            // Consumers detect changes by comparing resource versions.
            object.metadata.resource_version = Some(snapshot.revision().next());
            self.feeder.put(object);
        }
        self.known.insert(id);
    }

    fn remove(&mut self, id: ObjectId) {
        self.known.remove(&id);
        self.feeder.remove(&id.0, id.1);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_reconcile::Cache;

    #[test]
    fn objects_missing_from_a_new_stream_are_removed() {
        let (cache, feeder) =
            Cache::builder().syncing(Arc::new(quorate_kinds::registry()), [kind()]);
        let mut streamed = StreamedObjects::new(Arc::new(feeder), kind());
        let namespace = |name: &str, label: &str| {
            let metadata = format!(r#"{{"name":"{name}","labels":{{"is":"{label}"}}}}"#);
            format!(r#"{{"apiVersion":"v1","kind":"Namespace","metadata":{metadata}}}"#)
        };
        streamed.take(namespace("a", "1").as_bytes(), &mut BTreeSet::new()).unwrap();
        assert!(cache.snapshot().is_none(), "more objects may follow");
        let mut follow = |lines: &[String]| {
            let mut missing = streamed.known.clone();
            for line in lines {
                streamed.take(line.as_bytes(), &mut missing).unwrap();
            }
            let names = cache.snapshot().unwrap();
            let names = names.objects(&GroupKind::new("", "Namespace"));
            let names: Vec<_> = names
                .map(|it| (it.metadata.name.clone(), it.metadata.labels["is"].clone()))
                .collect();
            (cache.snapshot().unwrap().revision(), format!("{names:?}"))
        };
        let all = [namespace("a", "1"), namespace("b", "1"), ".".to_owned()];
        let (first, names) = follow(&all);
        assert_eq!(names, r#"[("a", "1"), ("b", "1")]"#);
        assert_eq!(follow(&all).0, first, "nothing is new");
        let fewer = [namespace("b", "2"), String::new()];
        assert_eq!(follow(&fewer).1, r#"[("a", "1"), ("b", "2")]"#, "a may still follow");
        assert_eq!(follow(&[namespace("b", "2"), ".".to_owned()]).1, r#"[("b", "2")]"#);
        let gone = format!("-{}", namespace("b", ""));
        assert_eq!(follow(&[gone]).1, "[]");
    }
}
