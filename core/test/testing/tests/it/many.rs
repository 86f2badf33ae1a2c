//! Many control planes, one after the other and side by side.

use k8s_openapi::api::core::v1::ConfigMap;
use kube::api::{Api, ListParams, PostParams};
use quorate_seams::SystemClock;
use quorate_testing::ControlPlane;
use serde_json::json;
use std::sync::Arc;
use tokio::runtime::Handle;

/// Number of control planes; `QUORATE_PLANES` changes it.
fn wanted() -> u32 {
    std::env::var("QUORATE_PLANES").ok().and_then(|text| text.parse().ok()).unwrap_or(100)
}

async fn use_it(plane: &ControlPlane, name: &str) {
    let maps = Api::<ConfigMap>::default_namespaced(plane.client());
    let map = serde_json::from_value(json!({ "metadata": { "name": name } })).unwrap();
    maps.create(&PostParams::default(), &map).await.unwrap();
    let found = maps.list(&ListParams::default()).await.unwrap();
    let names: Vec<_> = found.items.into_iter().filter_map(|map| map.metadata.name).collect();
    assert_eq!(names, [name], "nobody else's");
}

#[tokio::test]
async fn a_dropped_control_plane_leaves_nothing_behind() {
    let tasks = || Handle::current().metrics().num_alive_tasks();
    let (clock, before) = (SystemClock::shared(), tasks());
    let start = clock.now();
    for number in 0..wanted() {
        let plane = ControlPlane::start().await.unwrap();
        use_it(&plane, &format!("map-{number}")).await;
        let store = Arc::downgrade(plane.objects().store());
        drop(plane);
        // The runtime drops stopped tasks when it polls them next.
        for _ in 0..1000 {
            if tasks() == before {
                break;
            }
            tokio::task::yield_now().await;
        }
        assert_eq!(tasks(), before);
        assert!(store.upgrade().is_none(), "somebody still holds the store");
    }
    let each = (clock.now() - start) / wanted();
    println!("{} control planes, each started, used and dropped in {each:?}", wanted());
}

#[tokio::test]
async fn concurrent_control_planes_are_isolated() {
    let planes = (0..20).map(|_| ControlPlane::start());
    let planes = futures::future::try_join_all(planes).await.unwrap();
    for (number, plane) in planes.iter().enumerate() {
        use_it(plane, &format!("map-{number}")).await;
    }
}
