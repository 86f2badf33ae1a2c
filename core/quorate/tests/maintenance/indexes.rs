//! Lists and watches that use indexes answer as a scan does while leaders fail and members restart. The tests of
//! `quorate-server` cover pages, compaction and more selectors.

use crate::eventually;
use bytes::Bytes;
use http_body_util::{BodyExt, Empty};
use hyper::Request;
use quorate::server::Api;
use quorate::store::Txn;
use quorate::{Cluster, MemberTiming};
use quorate_seams::{Random, SeededRandom};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::time::Duration;

const SELECTORS: [&str; 2] = ["labelSelector=app%3D0", "fieldSelector=spec.nodeName%3Dn1"];

/// The version of each pod, by its name.
type Pods = BTreeMap<String, i64>;

fn request(query: &str) -> Request<Empty<Bytes>> {
    Request::get(format!("/api/v1/pods?{query}")).body(Empty::new()).unwrap()
}

fn version(object: &Value) -> i64 {
    object["metadata"]["resourceVersion"].as_str().unwrap().parse().unwrap()
}

fn name(pod: &Value) -> String {
    pod["metadata"]["name"].as_str().unwrap().to_owned()
}

/// Repeats the request while there is no leader.
async fn list(api: &Api, query: &str) -> (i64, Pods) {
    let list = eventually("a list is answered", async || {
        let body = api.handle(request(query)).await.into_body().collect().await.unwrap();
        let list: Value = serde_json::from_slice(&body.to_bytes()).unwrap();
        (list["kind"] == "PodList").then_some(list)
    })
    .await;
    let pods = list["items"].as_array().unwrap().iter();
    (version(&list), pods.map(|pod| (name(pod), version(pod))).collect())
}

async fn scan(plain: &Api, selector: &str, revision: i64) -> Pods {
    list(plain, &format!("{selector}&resourceVersion={revision}&resourceVersionMatch=Exact"))
        .await
        .1
}

/// Writes or deletes a pod, and returns a revision that has the change.
async fn change(cluster: &Cluster, random: &SeededRandom) -> i64 {
    let name = format!("p{}", random.below(6));
    let labels = json!({ "app": random.below(2).to_string() });
    let pod = json!({ "apiVersion": "v1", "kind": "Pod",
        "metadata": { "name": name, "namespace": "default", "labels": labels },
        "spec": { "nodeName": format!("n{}", random.below(2)) } });
    let key = format!("/registry/core/pods/default/{name}");
    let txn = if random.below(5) == 0 { Txn::delete(key) } else { Txn::put(key, pod.to_string()) };
    eventually("a write succeeds", async || cluster.store().txn(txn.clone()).await).await.revision.0
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn indexed_lists_and_watches_equal_a_scan_across_changes_of_leader() {
    let (_alone, dir) = crate::alone();
    let builder = Cluster::builder().data_dir(dir.path()).members(3).bare();
    let timing =
        MemberTiming { heartbeat: Duration::from_millis(30), election: Duration::from_millis(300) };
    let cluster = builder.store(|store| store.member_timing(timing)).start().await.unwrap();
    let plain = Api::new(cluster.objects().clone());
    let indexed = Api::new(cluster.objects().clone()).with_cache(cluster.cache().clone());
    let random = SeededRandom::new(1);
    let (first, mut last) = (change(&cluster, &random).await, 0);
    let watch = async |selector: &str, from: i64| {
        let query = format!("{selector}&watch=true&resourceVersion={from}");
        indexed.handle(request(&query)).await.into_body()
    };
    let mut watches = Vec::new();
    for selector in SELECTORS {
        watches.push((selector, watch(selector, first).await));
    }

    let mut stopped = None;
    for round in 0..60 {
        if round % 10 == 5 {
            if let Some(member) = stopped.take() {
                cluster.restart_member(member).await.unwrap();
            }
            stopped = Some(eventually("there is a leader", async || cluster.leader()).await);
            cluster.kill_member(stopped.unwrap()).await.unwrap();
        }
        last = change(&cluster, &random).await;
        let selector = SELECTORS[round % 2];
        let (revision, pods) = list(&indexed, selector).await;
        assert!(revision >= last, "round {round}: {revision} lacks the write at {last}");
        assert_eq!(pods, scan(&plain, selector, revision).await, "round {round}");
    }

    for (selector, mut body) in watches {
        let (mut pods, mut text, mut seen) =
            (scan(&plain, selector, first).await, Vec::new(), first);
        for revision in first..=last {
            let expected = scan(&plain, selector, revision).await;
            if pods == expected {
                continue;
            }
            while !text.contains(&b'\n') {
                match body.frame().await {
                    Some(Ok(frame)) => text.extend_from_slice(&frame.into_data().unwrap()),
                    // A watch may end with its member. Clients resume it.
                    _ => (body, text) = (watch(selector, seen).await, Vec::new()),
                }
            }
            let end = text.iter().position(|byte| *byte == b'\n').unwrap();
            let event: Value = serde_json::from_slice(text.drain(..=end).as_slice()).unwrap();
            seen = version(&event["object"]);
            match event["type"] == "DELETED" {
                true => pods.remove(&name(&event["object"])),
                false => pods.insert(name(&event["object"]), seen),
            };
            assert_eq!((seen, &pods), (revision, &expected), "{selector}: {event}");
        }
    }
    cluster.shutdown().await.unwrap();
}
