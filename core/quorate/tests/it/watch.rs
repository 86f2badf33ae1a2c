//! Watches and pages of typed objects.

use futures::stream::BoxStream;
use futures::{StreamExt, TryStreamExt};
use quorate::kinds::ConfigMap;
use quorate::resources::{DeleteOptions, Error, Typed};
use quorate::types::Selector;
use quorate::{Cluster, Handle, WatchEvent};

/// Creates or changes a ConfigMap.
async fn put(handle: &Handle, namespace: &str, name: &str, tier: &str, value: &str) {
    let metadata = format!("{{namespace: {namespace}, name: {name}, labels: {{tier: {tier}}}}}");
    let manifest = format!(
        "{{apiVersion: v1, kind: ConfigMap, metadata: {metadata}, data: {{key: {value}}}}}"
    );
    handle.load("map.yaml", &manifest).await.unwrap();
}

fn describe(map: &Typed<ConfigMap>) -> String {
    format!("{}={}", map.metadata().name, map.data.as_ref().unwrap()["key"])
}

async fn next(events: &mut BoxStream<'static, Result<WatchEvent<ConfigMap>, Error>>) -> String {
    match events.try_next().await.unwrap().unwrap() {
        WatchEvent::Added(map) => format!("added {}", describe(&map)),
        WatchEvent::Modified(map) => format!("modified {}", describe(&map)),
        WatchEvent::Deleted(map) => format!("deleted {}", describe(&map)),
        other => format!("{other:?}"),
    }
}

#[tokio::test]
async fn a_watch_reports_what_matches_and_ends_with_the_cluster() {
    let cluster = Cluster::builder().bare().start().await.unwrap();
    let handle = cluster.handle();
    put(&handle, "default", "a", "web", "one").await;
    let cached = handle.until(crate::support::LIMIT, |all| all.list::<ConfigMap>().next());
    cached.await.unwrap();
    let web = Selector::from_labels([("tier", "web")]);
    let mut events = handle.watch::<ConfigMap>(Some("default"), &web);
    assert_eq!(next(&mut events).await, "added a=one");
    assert_eq!(next(&mut events).await, "Synced");

    put(&handle, "kube-node-lease", "a", "web", "elsewhere").await;
    put(&handle, "default", "b", "db", "one").await;
    put(&handle, "default", "a", "web", "two").await;
    assert_eq!(next(&mut events).await, "modified a=two");
    put(&handle, "default", "b", "web", "two").await;
    assert_eq!(next(&mut events).await, "added b=two");
    put(&handle, "default", "a", "db", "three").await;
    assert_eq!(next(&mut events).await, "deleted a=two");
    let maps = handle.api::<ConfigMap>(Some("default"));
    maps.delete("b", DeleteOptions::default()).await.unwrap();
    assert_eq!(next(&mut events).await, "deleted b=two");

    cluster.shutdown().await.unwrap();
    assert!(events.next().await.is_none());
}

#[tokio::test]
async fn pages_are_read_at_the_revision_of_the_first() {
    let cluster = Cluster::builder().bare().start().await.unwrap();
    for (name, tier) in [("a", "web"), ("b", "web"), ("c", "db"), ("d", "web"), ("e", "web")] {
        put(&cluster, "default", name, tier, "old").await;
    }
    let web = Selector::from_labels([("tier", "web")]);
    let pages = cluster.api::<ConfigMap>(Some("default")).pages(&web, 2);
    let mut pages = pages.map_ok(|page| page.iter().map(describe).collect::<Vec<_>>().join(" "));
    assert_eq!(pages.try_next().await.unwrap().unwrap(), "a=old b=old");
    put(&cluster, "default", "d", "web", "new").await;
    put(&cluster, "default", "f", "web", "new").await;
    let rest: Vec<String> = pages.try_collect().await.unwrap();
    assert_eq!(rest, ["d=old", "e=old"]);
    cluster.shutdown().await.unwrap();
}
