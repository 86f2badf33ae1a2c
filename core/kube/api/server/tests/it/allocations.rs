//! Holds the allocations of the four most frequent writes to a budget. Unlike times, they are the same on any machine.
//!
//! Counted are the API, admission, a store in memory and the controllers' cache, all on one thread.

#![allow(unsafe_code, reason = "an allocator")]

use crate::world::{create, empty_objects, namespace};
use bytes::Bytes;
use http_body_util::{BodyExt, Full};
use quorate_reconcile::Cache;
use quorate_resources::Objects;
use quorate_seams::Seams;
use quorate_server::Api;
use serde_json::{Value, json};
use std::alloc::{GlobalAlloc, Layout, System};
use std::cell::Cell;

/// Each is about 3 % above the count. Lower it when that falls.
const BUDGETS: [(&str, u64); 4] =
    [("create", 810), ("apply", 1190), ("binding", 1045), ("status patch", 690)];
const JSON: &str = "application/json";

thread_local! {
    static ALLOCATIONS: Cell<u64> = const { Cell::new(0) };
}

struct Counting;

#[global_allocator]
static ALLOCATOR: Counting = Counting;

// SAFETY: every call is passed on to the system's allocator, and counting does not allocate.
unsafe impl GlobalAlloc for Counting {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        ALLOCATIONS.set(ALLOCATIONS.get() + 1);
        // SAFETY: the caller's obligations are the same.
        unsafe { System.alloc(layout) }
    }

    unsafe fn dealloc(&self, block: *mut u8, layout: Layout) {
        // SAFETY: `alloc` has taken the block from the system's allocator.
        unsafe { System.dealloc(block, layout) }
    }
}

/// The allocations of this thread while it runs a future.
pub(crate) async fn counted(work: impl Future) -> u64 {
    let before = ALLOCATIONS.get();
    work.await;
    ALLOCATIONS.get() - before
}

fn pod(name: &str, version: &str) -> Value {
    let env: Value =
        (0..10).map(|at| json!({ "name": format!("SETTING_{at}"), "value": "on" })).collect();
    let container = json!({ "name": "main", "image": "web", "env": env, "ports": [{ "containerPort": 8080 }],
        "resources": { "requests": { "cpu": "1m", "memory": "8Mi" } } });
    json!({ "apiVersion": "v1", "kind": "Pod", "metadata": { "name": name, "labels": { "version": version } },
        "spec": { "containers": [container] } })
}

#[tokio::test]
async fn writes_of_a_pod_stay_within_their_budgets() {
    let objects = empty_objects(Seams::system());
    let objects = quorate_controllers::admission()
        .into_iter()
        .fold(objects, Objects::with_built_in_admission);
    create(&objects, namespace("shop")).await;
    let cache = Cache::start(objects.clone()).await.unwrap();
    let api = Api::new(objects.clone()).with_cache(cache.clone());
    let write = async |path: &str, media_type: &str, body: Value| {
        let request = hyper::Request::builder()
            .method(if media_type == JSON { "POST" } else { "PATCH" })
            .uri(format!("/api/v1/namespaces/shop/pods{path}?fieldManager=test"))
            .header("host", "localhost")
            .header("content-type", media_type);
        let request = request.body(Full::<Bytes>::from(body.to_string())).unwrap();
        let (revision, before) = (objects.store().status().revision, ALLOCATIONS.get());
        let answer = api.handle(request).await.collect().await.unwrap().to_bytes();
        assert!(objects.store().status().revision > revision, "{answer:?}");
        cache.wait_for(objects.store().status().revision).await;
        ALLOCATIONS.get() - before
    };
    // The first requests fill tables and caches.
    let mut least = [u64::MAX; 4];
    for name in ["a", "b", "c"] {
        let applied = format!("{name}-applied");
        let (path, apply) = (format!("/{applied}"), "application/apply-patch+yaml");
        write(&path, apply, pod(&applied, "1")).await;
        let status = json!({ "status": { "phase": "Running", "conditions": [{ "type": "Ready", "status": "True" }] } });
        let counts = [
            write("", JSON, pod(name, "1")).await,
            write(&path, apply, pod(&applied, "2")).await,
            write(&format!("/{name}/binding"), JSON, json!({ "target": { "name": "node" } })).await,
            write(&format!("/{name}/status"), "application/strategic-merge-patch+json", status)
                .await,
        ];
        least = std::array::from_fn(|at| least[at].min(counts[at]));
    }
    println!("{least:?} allocations, of {BUDGETS:?}");
    for ((write, budget), count) in BUDGETS.into_iter().zip(least) {
        assert!(count <= budget, "{write}: {count} allocations, the budget is {budget}");
        assert!(
            count > budget / 2,
            "{write}: only {count} allocations: is the work on another thread?"
        );
    }
}
