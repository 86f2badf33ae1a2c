//! Bad input: the affected pods get a reason, all others get nodes, and the loop becomes idle.

use crate::manifest::{affinity, app, examine, named, node, on, pod, requesting, requests, with};
use crate::world::{World, key, node_of, reason};
use quorate_kinds::Pod;
use quorate_resources::{Change, Kind};
use quorate_scheduler::{
    ClusterState, Gang, NodeView, Nomination, Permit, Plugin, PodView, Refusal, SchedulerProfile,
};
use serde_json::{Value, json};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

#[tokio::test]
async fn unschedulable_pods_get_a_reason_and_block_no_others() {
    let world = World::new(&[node("a", json!({}))]).await;
    let amounts = |amounts: Value| json!({ "containers": requests(amounts) });
    let beside = |kind: &str| affinity(kind, json!([app("there", "host")]));
    let many = (0..200).map(|number| app("there", &format!("t{number}"))).collect();
    let both = with(beside("podAffinity"), beside("podAntiAffinity"));
    let table = [
        ("cpu", amounts(json!({ "cpu": "999999999999999" })), "Insufficient cpu"),
        ("memory", amounts(json!({ "memory": "999999999999999Ei" })), "Insufficient memory"),
        ("gpu", amounts(json!({ "example.com/gpu": "999999999999999" })), "example.com/gpu"),
        ("here", json!({ "nodeSelector": { "host": "nowhere" } }), "node selector"),
        ("contradictory", both, "anti-affinity rules"),
        ("many-rules", affinity("podAffinity", many), "pod affinity rules"),
        ("class", json!({ "runtimeClassName": "nobody-has-it" }), "runtime class"),
    ];
    world.create(on("a", pod("there", json!({})))).await;
    for (name, spec, _) in &table {
        world.create(with(pod(name, spec.clone()), json!({ "spec": { "priority": 9 } }))).await;
    }
    let _scheduler = world.schedule(SchedulerProfile::default());
    world.create(pod("good", json!({}))).await;
    world.bound("good").await;
    for (name, _, why) in &table {
        let found = world.waits(name).await;
        assert!(found.contains(why), "{name}: {found}");
    }
    world.idle().await;
    assert_eq!(world.idle().await, 0, "it has come to rest");
}

#[tokio::test]
async fn a_cached_failure_is_reevaluated_after_a_cluster_change() {
    let (world, _scheduler) = World::single_node(SchedulerProfile::default()).await;
    let huge = |name: &str| requesting(name, "9");
    for name in ["first", "second"] {
        world.create(huge(name)).await;
        assert!(world.waits(name).await.contains("0/1 nodes"), "{name}");
    }
    let larger = json!({ "status": { "allocatable": { "cpu": "16" } } });
    let larger = node("b", larger);
    let mut created = world.create(larger.clone()).await;
    world.create(huge("third")).await;
    assert!(world.waits("third").await.contains("0/2 nodes"));
    created.body.insert("status".to_owned(), larger["status"].clone());
    world.objects.update_status(created).await.unwrap();
    world.bound("first").await;
}

/// Panics at one extension point for pods with the label `bomb`.
#[derive(Debug)]
struct Bomb(&'static str);

impl Bomb {
    fn reach(&self, point: &str, pod: PodView<'_>) {
        assert!(point != self.0 || pod.label("bomb").is_none(), "{point} has a fault");
    }
}

impl Plugin for Bomb {
    type State = ();

    fn name(&self) -> &'static str {
        "Bomb"
    }

    fn sign(&self, pod: PodView<'_>) -> Option<String> {
        self.reach("sign", pod);
        None
    }

    fn gang(&self, pod: PodView<'_>) -> Option<Gang> {
        self.reach("gang", pod);
        None
    }

    fn pre_enqueue(&self, pod: PodView<'_>) -> Result<(), Refusal> {
        self.reach("pre_enqueue", pod);
        Ok(())
    }

    fn queue_sort(&self, pod: PodView<'_>) -> Option<i64> {
        self.reach("queue_sort", pod);
        None
    }

    fn pre_filter(&self, (): &mut (), pod: PodView<'_>, _: &ClusterState) -> Result<(), Refusal> {
        self.reach("pre_filter", pod);
        Ok(())
    }

    fn filter(&self, (): &(), pod: PodView<'_>, _: NodeView<'_>) -> Result<(), Refusal> {
        self.reach("filter", pod);
        Ok(())
    }

    fn pre_score(&self, (): &mut (), pod: PodView<'_>, _: &[NodeView<'_>]) {
        self.reach("pre_score", pod);
    }

    fn score(&self, (): &(), pod: PodView<'_>, _: NodeView<'_>) -> i64 {
        self.reach("score", pod);
        i64::MAX
    }

    fn normalize(&self, (): &(), pod: PodView<'_>, _: &mut [i64]) {
        self.reach("normalize", pod);
    }

    fn reserve(&self, (): &mut (), pod: PodView<'_>, _: &str) -> Result<(), Refusal> {
        self.reach("reserve", pod);
        Ok(())
    }

    fn permit(&self, (): &mut (), pod: PodView<'_>, _: &str) -> Permit {
        self.reach("permit", pod);
        Permit::Allow
    }

    fn pre_bind(&self, (): &mut (), pod: PodView<'_>, _: &str) -> Result<Vec<Change>, Refusal> {
        self.reach("pre_bind", pod);
        Ok(Vec::new())
    }

    fn bind(&self, (): &mut (), pod: PodView<'_>, _: &str) -> Option<Vec<Change>> {
        self.reach("bind", pod);
        None
    }

    fn post_bind(&self, (): &mut (), pod: PodView<'_>, _: &str) {
        self.reach("post_bind", pod);
    }
}

#[tokio::test]
async fn a_plugin_panic_rejects_the_pod_or_is_ignored() {
    let refusing =
        ["gang", "pre_enqueue", "pre_filter", "filter", "reserve", "permit", "pre_bind", "bind"];
    let others = ["sign", "queue_sort", "pre_score", "score", "normalize", "post_bind"];
    for point in refusing.into_iter().chain(others) {
        let (world, _scheduler) =
            World::single_node(SchedulerProfile::default().plugin(Bomb(point))).await;
        let labels = json!({ "metadata": { "labels": { "bomb": "yes" } } });
        world.create(with(pod("bad", json!({})), labels)).await;
        world.create(pod("good", json!({}))).await;
        world.bound("good").await;
        if refusing.contains(&point) {
            let why = world.waits("bad").await;
            assert!(why.contains("plugin Bomb panicked"), "{point}: {why}");
            assert_eq!(node_of(&world.cache.snapshot(), "bad"), None, "{point}");
        } else {
            world.bound("bad").await;
        }
    }
}

/// Refuses the first node, and panics at the second.
#[derive(Debug)]
struct Fragile;

impl Plugin for Fragile {
    type State = ();

    fn name(&self) -> &'static str {
        "Fragile"
    }

    fn filter(&self, (): &(), _: PodView<'_>, node: NodeView<'_>) -> Result<(), Refusal> {
        assert!(node.name == "a", "filter has a fault");
        Err(Refusal("node(s) came first".to_owned()))
    }
}

#[test]
fn nodes_rejected_before_a_panic_keep_their_reason() {
    let cluster = ["a", "b", "c"].map(|name| node(name, json!({})));
    let profile = SchedulerProfile::default().plugin(Fragile);
    let found = examine(&cluster, &pod("new", json!({})), &profile);
    let refused = found.refused.into_iter().map(|((_, why), nodes)| (why, nodes.concat()));
    let expected = [("node(s) came first", "a"), ("plugin Fragile panicked", "bc")];
    let expected = expected.map(|(why, nodes)| (why.to_owned(), nodes.to_owned()));
    assert_eq!(refused.collect::<Vec<_>>(), expected);
}

/// Returns nonsense for the pod `bad`, different each time, and counts its calls.
#[derive(Clone, Debug)]
struct Nonsense {
    point: &'static str,
    asked: Arc<AtomicUsize>,
}

impl Nonsense {
    fn ask(&self, point: &str, pod: PodView<'_>) -> Option<usize> {
        let concerned = point == self.point && pod.key.name == "bad";
        concerned.then(|| self.asked.fetch_add(1, Ordering::Relaxed))
    }

    fn refusal(&self, point: &str, pod: PodView<'_>) -> Result<(), Refusal> {
        self.ask(point, pod).map_or(Ok(()), |time| Err(Refusal(format!("refusal {time}"))))
    }
}

impl Plugin for Nonsense {
    type State = ();

    fn name(&self) -> &'static str {
        "Nonsense"
    }

    fn filter(&self, (): &(), pod: PodView<'_>, _: NodeView<'_>) -> Result<(), Refusal> {
        if self.point == "post_filter" && pod.key.name == "bad" {
            return Err(Refusal("never".to_owned()));
        }
        self.refusal("filter", pod)
    }

    fn post_filter(
        &self,
        (): &mut (),
        pod: PodView<'_>,
        cluster: &ClusterState,
    ) -> Option<Nomination> {
        self.ask("post_filter", pod)?;
        Some(Nomination::new("atlantis", cluster.node_views().flat_map(|node| node.pod_views())))
    }

    fn reserve(&self, (): &mut (), pod: PodView<'_>, _: &str) -> Result<(), Refusal> {
        self.refusal("reserve", pod)
    }

    fn permit(&self, (): &mut (), pod: PodView<'_>, _: &str) -> Permit {
        match self.ask("permit", pod) {
            Some(_) => Permit::Wait(Duration::MAX),
            None => Permit::Allow,
        }
    }

    fn bind(&self, (): &mut (), pod: PodView<'_>, _: &str) -> Option<Vec<Change>> {
        self.ask("bind", pod).map(|_| Vec::new())
    }
}

#[tokio::test]
async fn invalid_plugin_results_cause_no_hot_loop() {
    for point in ["filter", "post_filter", "reserve", "permit", "bind"] {
        let world = World::new(&[node("a", json!({}))]).await;
        let plugin = Nonsense { point, asked: Arc::default() };
        let _scheduler = world.schedule(SchedulerProfile::default().plugin(plugin.clone()));
        world.create(on("a", pod("there", json!({})))).await;
        world.create(pod("bad", json!({}))).await;
        world.create(pod("good", json!({}))).await;
        world.bound("good").await;
        world.idle().await;
        let asked = plugin.asked.load(Ordering::Relaxed);
        assert!((1..50).contains(&asked), "{point}: asked {asked} times");
        let snapshot = world.cache.snapshot();
        assert_eq!(node_of(&snapshot, "bad"), None, "{point}");
        let there = snapshot.object(&Pod::group_kind(), &key("there")).unwrap();
        assert!(!there.metadata.is_deleting(), "{point}: nobody is evicted");
        assert_eq!(world.idle().await, 0, "{point}: it has come to rest");
    }
}

/// Refuses pods of the application `many`, which are interchangeable, and counts its calls.
#[derive(Clone, Debug, Default)]
struct Counting(Arc<AtomicUsize>);

impl Plugin for Counting {
    type State = ();

    fn name(&self) -> &'static str {
        "Counting"
    }

    fn sign(&self, pod: PodView<'_>) -> Option<String> {
        pod.label("app").map(str::to_owned)
    }

    fn filter(&self, (): &(), pod: PodView<'_>, _: NodeView<'_>) -> Result<(), Refusal> {
        self.0.fetch_add(1, Ordering::Relaxed);
        if pod.label("app") == Some("many") { Err(Refusal("never".to_owned())) } else { Ok(()) }
    }
}

#[tokio::test]
async fn a_thousand_pods_that_fit_nowhere_are_one_attempt() {
    let world = World::new(&[node("a", json!({}))]).await;
    world.create_many(1000, |name| named(name, pod("many", json!({ "priority": 9 })))).await;
    world.create(pod("good", json!({}))).await;
    let plugin = Counting::default();
    let _scheduler = world.schedule(SchedulerProfile::default().plugin(plugin.clone()));
    world.bound("good").await;
    // The last of them are told last.
    assert!(world.waits("many-999").await.ends_with("1 never."));
    world.idle().await;
    let snapshot = world.cache.snapshot();
    let told = (0..1000).filter(|number| reason(&snapshot, &format!("many-{number}")).is_some());
    assert_eq!(told.count(), 1000);
    let asked = plugin.0.load(Ordering::Relaxed);
    assert!(asked < 20, "asked {asked} times");
}

#[tokio::test]
async fn a_thousand_distinct_unschedulable_pods_cause_no_hot_loop() {
    let world = World::new(&[node("a", json!({}))]).await;
    let spec = json!({ "priority": 9, "containers": requests(json!({ "cpu": "99" })) });
    world.create_many(1000, |name| pod(name, spec.clone())).await;
    let _scheduler = world.schedule(SchedulerProfile::default());
    world.create(pod("good", json!({}))).await;
    world.bound("good").await;
    world
        .until(|all| {
            (0..1000).all(|one| reason(all, &format!("many-{one}")).is_some()).then_some(())
        })
        .await;
    // An event that could help them all.
    world.touch("a").await;
    world.create(pod("late", json!({}))).await;
    world.bound("late").await;
    world.clock.advance(Duration::from_secs(60));
    for _ in 0..10 {
        world.idle().await;
    }
    assert_eq!(world.idle().await, 0, "it has come to rest");
}

#[tokio::test]
async fn pods_of_a_megabyte_block_no_others() {
    let world = World::new(&[node("a", json!({}))]).await;
    let large = |name: &str, cpu: &str| {
        let mut containers = requests(json!({ "cpu": cpu }));
        containers[0]["args"] = json!(["x".repeat(1_000_000)]);
        pod(name, json!({ "containers": containers }))
    };
    for (number, cpu) in ["100m", "99", "100m"].into_iter().enumerate() {
        world.create(large(&format!("large-{number}"), cpu)).await;
        world.create(pod(&format!("small-{number}"), json!({}))).await;
    }
    let _scheduler = world.schedule(SchedulerProfile::default());
    for name in ["small-0", "small-1", "small-2", "large-0", "large-2"] {
        world.bound(name).await;
    }
    assert!(world.waits("large-1").await.contains("Insufficient cpu"));
}
