//! Lists and watches that use indexes answer as a scan of the store does, under seeded random changes.

use crate::client::{events, read, respond};
use crate::world::empty_objects;
use futures::FutureExt;
use http_body_util::BodyExt;
use quorate_reconcile::Cache;
use quorate_resources::{Objects, Revision};
use quorate_seams::{Random, Seams, SeededRandom};
use quorate_server::Api;
use quorate_store::Txn;
use serde_json::{Value, json};
use std::collections::BTreeMap;

/// In the store, the second comes before the first.
const NAMESPACES: [&str; 2] = ["a", "a-b"];
const LISTS: [&str; 15] = [
    "pods?labelSelector=app%3D0",
    "pods?labelSelector=app+in+(0,1,1)",
    "pods?fieldSelector=spec.nodeName%3Dn1",
    "pods?fieldSelector=spec.nodeName%3Dn0&labelSelector=app%3D1",
    "pods?labelSelector=app%3D1,tier!%3D0",
    "namespaces/a/pods?labelSelector=app%3D2",
    "namespaces/a-b/pods?fieldSelector=spec.nodeName%3Dn2",
    "pods?fieldSelector=spec.nodeName!%3Dn0&labelSelector=tier!%3D1",
    "pods?labelSelector=",
    "pods?fieldSelector=status.phase%3DFailed",
    "pods?fieldSelector=status.phase%3DRunning",
    "namespaces/a/pods?fieldSelector=status.phase%3DPending",
    "pods?fieldSelector=status.phase%3DPending,spec.nodeName%3Dn1&labelSelector=tier%3D0",
    "pods?fieldSelector=status.phase%3DFailed,status.phase%3DFailed",
    "pods?fieldSelector=status.phase%3DFailed,status.phase%3DRunning",
];

/// A store, an API with indexes and one without.
struct Servers {
    objects: Objects,
    indexed: Api,
    plain: Api,
    random: SeededRandom,
}

impl Servers {
    async fn new(seed: u64) -> Self {
        let objects = empty_objects(Seams::system());
        let (indexed, plain) = (with_indexes(&objects).await, Api::new(objects.clone()));
        Self { objects, indexed, plain, random: SeededRandom::new(seed) }
    }

    fn pick(&self, bound: u64) -> u64 {
        self.random.next_u64() % bound
    }

    /// Writes or deletes a pod. Some are large, so that lists have several pieces and queues overflow.
    async fn change(&self) -> Revision {
        let namespace = NAMESPACES[usize::from(self.pick(2) == 0)];
        let name = format!("p{}", self.pick(12));
        let padding = "x".repeat(if self.pick(12) == 0 { 200_000 } else { 1 });
        let labels = json!({ "app": self.pick(3).to_string(), "tier": self.pick(2).to_string() });
        let phase = ["Pending", "Running", "Failed"][usize::try_from(self.pick(3)).unwrap()];
        let pod = json!({ "apiVersion": "v1", "kind": "Pod", "status": { "phase": phase },
            "metadata": { "name": name, "namespace": namespace, "labels": labels },
            "spec": { "nodeName": format!("n{}", self.pick(3)), "hostname": padding } });
        let key = format!("/registry/core/pods/{namespace}/{name}");
        let txn = match self.pick(6) {
            0 => Txn::delete(key),
            1 => Txn::put("/elsewhere", "x"),
            _ => Txn::put(key, pod.to_string()),
        };
        self.objects.store().txn(txn).await.unwrap().revision
    }

    /// The selected pods at a revision, by a scan.
    async fn scan(&self, path: &str, revision: &str) -> Value {
        let path = format!("{path}&resourceVersion={revision}&resourceVersionMatch=Exact");
        list(&self.plain, &path).await["items"].take()
    }
}

async fn with_indexes(objects: &Objects) -> Api {
    Api::new(objects.clone()).with_cache(Cache::start(objects.clone()).await.unwrap())
}

async fn list(api: &Api, path: &str) -> Value {
    let (code, list) = read(respond(api, &format!("/api/v1/{path}")).await).await;
    assert_eq!(code, 200, "{path}");
    list
}

fn version(object: &Value) -> &str {
    object["metadata"]["resourceVersion"].as_str().unwrap()
}

/// Namespace, name and version of each pod.
fn identities(pods: &Value) -> Vec<(String, String)> {
    pods.as_array().unwrap().iter().map(identity).collect()
}

fn identity(pod: &Value) -> (String, String) {
    let text = |name: &str| pod["metadata"][name].as_str().unwrap();
    (format!("{}/{}", text("namespace"), text("name")), version(pod).to_owned())
}

#[tokio::test]
async fn lists_are_current_and_equal_a_scan_at_their_revision() {
    for seed in 0..3 {
        let mut servers = Servers::new(seed).await;
        for round in 0..70 {
            let (written, path) = (servers.change().await, LISTS[round % LISTS.len()]);
            match servers.pick(20) {
                0 => drop(servers.objects.store().compact(written).await),
                1 => servers.indexed = with_indexes(&servers.objects).await,
                _ => {}
            }
            let path_and_limit = format!("{path}&limit={}", servers.pick(3));
            let mut page = list(&servers.indexed, &path_and_limit).await;
            let (revision, mut pods) = (version(&page).to_owned(), Vec::new());
            assert_eq!(revision, written.to_string(), "seed {seed}: {path}");
            loop {
                pods.append(page["items"].as_array_mut().unwrap());
                let Some(token) = page["metadata"]["continue"].as_str() else { break };
                let next = format!("{path_and_limit}&continue={token}");
                if servers.pick(2) == 0 {
                    servers.change().await;
                }
                page = list(&servers.indexed, &next).await;
            }
            let (pods, scanned) = (Value::from(pods), servers.scan(path, &revision).await);
            assert_eq!(identities(&pods), identities(&scanned), "seed {seed}: {path}");
            assert!(pods == scanned, "seed {seed}: {path}");
        }
    }
}

/// The other tests would also pass if no index were used. Here the cache follows another store, which tells them apart.
#[tokio::test]
async fn lists_by_label_node_and_phase_come_from_the_cache() {
    let (cached, empty) = (Servers::new(0).await, Servers::new(0).await);
    for _ in 0..40 {
        cached.change().await;
    }
    let api = empty.plain.with_cache(Cache::start(cached.objects.clone()).await.unwrap());
    for path in [LISTS[1], LISTS[2], LISTS[7], LISTS[9]] {
        let (found, expected) = (list(&api, path).await, list(&cached.plain, path).await);
        assert_ne!(identities(&expected["items"]), []);
        assert_eq!(identities(&found["items"]), identities(&expected["items"]));
    }
    assert_eq!(list(&api, "pods").await["items"], json!([]));
}

#[tokio::test]
async fn events_are_found_by_their_object() {
    let (cached, empty) = (Servers::new(0).await, Servers::new(0).await);
    for (name, about) in [("one", "web"), ("two", "db")] {
        let event = json!({ "apiVersion": "v1", "kind": "Event",
            "metadata": { "name": name, "namespace": "a" }, "involvedObject": { "name": about } });
        let put = Txn::put(format!("/registry/core/events/a/{name}"), event.to_string());
        cached.objects.store().txn(put).await.unwrap();
    }
    let api = empty.plain.with_cache(Cache::start(cached.objects.clone()).await.unwrap());
    let path = "namespaces/a/events?fieldSelector=involvedObject.name%3Ddb";
    let (found, expected) = (list(&api, path).await, list(&cached.plain, path).await);
    assert_eq!(expected["items"][0]["metadata"]["name"], "two");
    assert_eq!(found["items"], expected["items"]);
}

/// Watches begin at all times, some from a past revision. They are read at random, so that some fall behind.
#[tokio::test]
async fn watches_tell_each_change_of_the_selection_once_and_in_order() {
    for seed in 0..3 {
        let servers = Servers::new(seed).await;
        let (mut watches, mut revisions) = (Vec::new(), vec![servers.change().await]);
        let mut states = BTreeMap::new();
        for round in 0..84 {
            revisions.push(servers.change().await);
            if round % 6 == 0 {
                let path = LISTS[round / 6 % LISTS.len()];
                let (query, start) = match servers.pick(2) {
                    0 => (String::new(), revisions[round + 1]),
                    _ => {
                        (format!("&resourceVersion={}", revisions[round / 2]), revisions[round / 2])
                    }
                };
                let watch = format!("/api/v1/{path}&watch=true{query}");
                let opened = respond(&servers.indexed, &watch);
                watches.push((path, start, query.is_empty(), opened.await.into_body(), Vec::new()));
            }
            tokio::task::yield_now().await;
            for (.., body, text) in watches.iter_mut().filter(|_| servers.pick(8) == 0) {
                if let Some(frame) = body.frame().now_or_never() {
                    text.extend_from_slice(&frame.unwrap().unwrap().into_data().unwrap());
                }
            }
        }
        revisions.dedup();
        for revision in &revisions {
            let mut all = servers.scan("pods?limit=0", &revision.to_string()).await;
            all.as_array_mut()
                .unwrap()
                .iter_mut()
                .for_each(|pod| pod["spec"]["hostname"] = json!(0));
            states.insert(*revision, all);
        }
        for (path, start, has_initial, mut body, mut text) in watches {
            let expected = changes(&states, path, start, has_initial);
            while text.split(|byte| *byte == b'\n').count() <= expected.len() {
                text.extend_from_slice(&body.frame().await.unwrap().unwrap().into_data().unwrap());
            }
            let told = |event: Value| (event["type"].to_string(), identity(&event["object"]));
            let told: Vec<_> = events(&text).map(told).collect();
            assert_eq!(told, expected, "seed {seed}: {path} from {start}");
        }
    }
}

/// What the selectors of [`LISTS`] mean.
fn is_selected(path: &str, pod: &Value) -> bool {
    let (app, tier) = (&pod["metadata"]["labels"]["app"], &pod["metadata"]["labels"]["tier"]);
    let (namespace, node) = (&pod["metadata"]["namespace"], &pod["spec"]["nodeName"]);
    let phase = &pod["status"]["phase"];
    [
        app == "0",
        app != "2",
        node == "n1",
        node == "n0" && app == "1",
        app == "1" && tier != "0",
        namespace == "a" && app == "2",
        namespace == "a-b" && node == "n2",
        node != "n0" && tier != "1",
        true,
        phase == "Failed",
        phase == "Running",
        namespace == "a" && phase == "Pending",
        phase == "Pending" && node == "n1" && tier == "0",
        phase == "Failed",
        false,
    ][LISTS.iter().position(|it| *it == path).unwrap()]
}

/// The events that lead from each state of the store to the next.
fn changes(
    states: &BTreeMap<Revision, Value>,
    path: &str,
    start: Revision,
    has_initial: bool,
) -> Vec<(String, (String, String))> {
    let (mut events, mut before) = (Vec::new(), BTreeMap::new());
    for (revision, pods) in states.range(start..) {
        let selected = pods.as_array().unwrap().iter().filter(|pod| is_selected(path, pod));
        let after: BTreeMap<String, String> = selected.map(identity).collect();
        let mut tell = |kind: &str, name: &String, version: String| {
            events.push((json!(kind).to_string(), (name.clone(), version)));
        };
        for (name, version) in after.iter().filter(|_| has_initial || *revision > start) {
            match before.get(name) {
                None => tell("ADDED", name, version.clone()),
                Some(former) if former != version => tell("MODIFIED", name, version.clone()),
                Some(_) => {}
            }
        }
        for name in before.keys().filter(|name| !after.contains_key(*name)) {
            tell("DELETED", name, revision.to_string());
        }
        before = after;
    }
    events
}
