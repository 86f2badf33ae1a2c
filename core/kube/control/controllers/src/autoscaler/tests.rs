use super::replicas::{Groups, Load, Proposal, Tolerance, by_pods, by_share, by_value};
use super::*;
use crate::testing::{
    World, at, autoscaler_of, deployment, find, is_false, pods, serving, with_pod_field, with_spec,
};
use quorate_kinds::HorizontalPodAutoscalerBehavior;
use quorate_reconcile::Snapshot;
use quorate_resources::timestamp;
use quorate_types::Quantity;

const SCALER: &str = "autoscaling/HorizontalPodAutoscaler";

/// The proposal for pods with a target of 0.5 each, of which the ready ones have this usage. Each letter names a pod.
fn propose(current: i32, used: f64, ready: &str, unready: &str, missing: &str) -> Option<Proposal> {
    let set = |pods: &str| pods.chars().map(String::from).collect();
    let each = |pods: &str, amount: f64| pods.chars().map(|pod| (pod.into(), amount)).collect();
    // The first two always have a value.
    let used = each(&format!("ab{ready}"), used);
    let load = Load { used, wanted: each("abcd", 0.5), full: each("abcd", 1.0) };
    let groups = Groups { ready: set(ready), unready: set(unready), missing: set(missing) };
    by_pods(current, &load, &groups, Tolerance::DEFAULT)
}

#[test]
fn replicas_follow_the_usage_ratio_and_missing_metrics_dampen_it() {
    let table = [
        ("twice the load", 2, 1.0, "ab", "", "", 4),
        ("within the tolerance", 2, 0.54, "ab", "", "", 2),
        ("beyond it", 2, 0.56, "ab", "", "", 3),
        ("a fifth", 4, 0.1, "abcd", "", "", 1),
        ("unready ones dampen growth", 4, 1.0, "ab", "cd", "", 4),
        ("missing ones dampen growth", 3, 1.0, "ab", "", "c", 4),
        ("missing ones hold up shrinking", 3, 0.1, "ab", "", "c", 3),
        ("unready ones do not", 3, 0.1, "ab", "c", "", 1),
    ];
    for (what, current, used, ready, unready, missing, expected) in table {
        let found = propose(current, used, ready, unready, missing).unwrap();
        assert_eq!(found.replicas, expected, "{what}: {found:?}");
    }
    assert_eq!(propose(1, 1.0, "", "a", ""), None, "no figure counts");
    assert_eq!(by_value(3, 3, 200.0, 100.0, Tolerance::DEFAULT).replicas, 6);
    assert_eq!(by_value(3, 3, 105.0, 100.0, Tolerance::DEFAULT).replicas, 3);
    assert_eq!(by_share(3, 100.0, 20.0, Tolerance::DEFAULT).replicas, 5);
    assert_eq!(by_share(5, 104.0, 20.0, Tolerance::DEFAULT).replicas, 5);
}

#[test]
fn zero_load_scales_to_zero_and_any_load_to_at_least_one() {
    for (current, amount, expected) in
        [(2, 0.0, 0), (0, 0.0, 0), (0, 20.0, 1), (0, 1.0, 1), (0, 50.0, 3)]
    {
        assert_eq!(
            by_share(current, amount, 20.0, Tolerance::DEFAULT).replicas,
            expected,
            "{current}, {amount}"
        );
        let ready = usize::try_from(current).unwrap();
        let one = by_value(current, ready, amount, 20.0, Tolerance::DEFAULT);
        assert_eq!(one.replicas, expected, "{current}, {amount}");
    }
}

#[test]
fn the_requests_of_sidecars_count_and_those_of_other_init_containers_do_not() {
    let container = |name: &str, cpu: &str| {
        let resources = json!({ "requests": { "cpu": cpu } });
        json!({ "name": name, "image": "web:1", "resources": resources })
    };
    let mut sidecar = container("proxy", "300m");
    sidecar["restartPolicy"] = json!("Always");
    let first = json!([container("setup", "2"), sidecar]);
    let spec = json!({ "initContainers": first, "containers": [container("main", "100m")] });
    let pod = with_spec(crate::testing::pod("a", "web"), &spec);
    let pods = [Typed::<Pod>::decode(pod).unwrap()];
    for (container, expected) in [(None, 0.4), (Some("proxy"), 0.3)] {
        let load = grouped::by_request(&pods, &BTreeMap::new(), ("cpu", container), 100).unwrap();
        assert!((load.wanted["a"] - expected).abs() < 1e-6, "{container:?}: {load:?}");
    }
}

/// Limits one proposal after the other, and remembers the changes.
fn pacer(rules: Option<&HorizontalPodAutoscalerBehavior>) -> impl FnMut(i32, i32, u64) -> i32 {
    let mut memory = ScaleHistory::default();
    move |current, proposed, second| {
        let paced = limit(&mut memory, rules, current, proposed, at(second));
        memory.changed(paced.replicas - current, at(second));
        paced.replicas
    }
}

fn behaviour(value: Value) -> HorizontalPodAutoscalerBehavior {
    serde_json::from_value(value).unwrap()
}

#[test]
fn scale_up_is_immediate_and_scale_down_is_stabilized_for_five_minutes() {
    let mut step = pacer(None);
    assert_eq!(step(2, 100, 0), 6, "four more are more than twice as many");
    assert_eq!(step(6, 100, 10), 6, "the period is not over");
    assert_eq!(step(6, 100, 15), 12, "twice as many");
    assert_eq!(step(12, 3, 30), 12, "100 were wanted lately");
    assert_eq!(step(12, 3, 310), 12, "300 seconds ago it was still so");
    assert_eq!(step(12, 3, 330), 3, "now nobody wants them any more");
}

#[test]
fn each_direction_has_its_own_tolerance() {
    let own = json!({ "scaleUp": { "tolerance": "20m" }, "scaleDown": { "tolerance": "500m" } });
    let only_up = json!({ "scaleUp": { "tolerance": "0" } });
    for (rules, total, expected) in [
        (&own, 101.0, 10),
        (&own, 105.0, 11),
        (&own, 60.0, 10),
        (&own, 40.0, 4),
        (&only_up, 101.0, 11),
        (&only_up, 95.0, 10),
        (&only_up, 80.0, 8),
    ] {
        let tolerance = behavior::tolerance(Some(&behaviour(rules.clone())));
        assert_eq!(by_share(10, total, 10.0, tolerance).replicas, expected, "{rules}, {total}");
    }
}

#[test]
fn policies_bound_each_period() {
    let rules = behaviour(json!({
        "scaleDown": { "stabilizationWindowSeconds": 0, "selectPolicy": "Min", "policies": [
            { "type": "Pods", "value": 2, "periodSeconds": 60 },
            { "type": "Percent", "value": 50, "periodSeconds": 60 },
        ] },
        "scaleUp": { "stabilizationWindowSeconds": 60, "policies": [
            { "type": "Percent", "value": 50, "periodSeconds": 60 },
        ] },
    }));
    let mut step = pacer(Some(&rules));
    assert_eq!(step(10, 1, 0), 8, "two at most, although half would be five");
    assert_eq!(step(8, 1, 30), 8, "in a minute");
    assert_eq!(step(8, 1, 60), 6);
    assert_eq!(step(6, 20, 70), 6, "less was wanted within the last minute");
    assert_eq!(step(6, 20, 121), 9, "half as many again");
    let off = behaviour(json!({ "scaleDown": { "selectPolicy": "Disabled" } }));
    let mut step = pacer(Some(&off));
    assert_eq!([0, 400, 800].map(|second| step(5, 1, second)), [5; 3]);
}

#[test]
fn a_short_stabilization_window_delays_only_the_first_evaluation() {
    let rules = behaviour(json!({
        "scaleUp": { "stabilizationWindowSeconds": 15 },
        "scaleDown": { "stabilizationWindowSeconds": 10 },
    }));
    for proposed in [1, 6] {
        let mut step = pacer(Some(&rules));
        assert_eq!([step(5, proposed, 0), step(5, proposed, 16)], [5, proposed]);
    }
}

/// Metrics that are set by the test.
#[derive(Debug, Default)]
struct FakeMetrics(Mutex<BTreeMap<String, Quantity>>, Mutex<bool>);

#[quorate_macros::async_impl]
impl Metrics for FakeMetrics {
    async fn resource(
        &self,
        _: &Snapshot,
        _: &str,
        _: &Selector,
        _: &str,
        _: Option<&str>,
    ) -> Result<BTreeMap<String, PodSample>, MetricsError> {
        if *self.1.lock() {
            let (what, reason) = ("cpu".to_owned(), "away".to_owned());
            return Err(MetricsError::Unavailable { what, reason });
        }
        let sample = |value: &Quantity| PodSample { value: *value, time: i64::MAX / 2, window: 15 };
        let all = self.0.lock();
        Ok(all.iter().map(|(name, value)| (name.clone(), sample(value))).collect())
    }
}

impl FakeMetrics {
    fn all_use(&self, snapshot: &Snapshot, milli: i128) {
        let value = Quantity::from_milli(milli);
        *self.0.lock() =
            pods(snapshot).iter().map(|pod| (pod.metadata.name.clone(), value)).collect();
    }
}

fn scaler(spec: Value) -> Object {
    with_spec(autoscaler_of("web", "web", 8), &spec)
}

#[test]
fn conditions_give_kubernetes_reasons_for_limited_scaling() {
    let free =
        |proposed| Normalized { replicas: proposed, proposed, stabilised: false, limited: false };
    let stabilised =
        |replicas, proposed| Normalized { replicas, stabilised: true, ..free(proposed) };
    let limited = |replicas, proposed| Normalized { replicas, limited: true, ..free(proposed) };
    let (ready, within) = ("ReadyForNewScale", "DesiredWithinRange");
    let table = [
        (free(5), 5, ready, within),
        (free(12), 8, ready, "TooManyReplicas"),
        (free(0), 1, ready, "TooFewReplicas"),
        (stabilised(4, 7), 4, "ScaleUpStabilized", within),
        (stabilised(4, 2), 4, "ScaleDownStabilized", within),
        (limited(6, 7), 6, ready, "ScaleUpLimit"),
        (limited(4, 2), 4, ready, "ScaleDownLimit"),
    ];
    let scaler = Arc::new(scaler(json!({})));
    for (paced, replicas, able, bound) in table {
        let mut report = StatusBuilder::new(&scaler, quorate_seams::WallTime::default());
        assert_eq!(bounded(paced, 4, 1..=8, &mut report), replicas, "{paced:?}");
        let Some(Change::UpdateStatus { object, .. }) = report.change(&scaler) else {
            panic!("{paced:?}: the status is new")
        };
        let conditions = object.body["status"]["conditions"].clone();
        let reasons = [&conditions[0]["reason"], &conditions[1]["reason"]];
        assert_eq!(reasons, [able, bound], "{paced:?}");
    }
}

/// A deployment whose pods request half a core and were started long ago.
async fn start(table: Arc<FakeMetrics>) -> (World, quorate_reconcile::Running) {
    let world = World::new().await;
    let container = json!([{ "name": "main", "image": "web:1",
        "resources": { "requests": { "cpu": "500m" } } }]);
    world.create(with_pod_field(deployment("web", 2), "containers", container)).await;
    let running = world.start(vec![
        Arc::new(crate::deployment::Deployments::default()),
        Arc::new(crate::replicaset::ReplicaSets::default()),
        autoscaler(table),
    ]);
    (world, running)
}

fn replicas(snapshot: &Snapshot) -> Option<i64> {
    find(snapshot, "apps/Deployment", "web")?.pointer("/spec/replicas")?.as_i64()
}

/// Marks the pods as running, since long ago.
async fn settle(world: &World) {
    let _fleet = world.fleet(&["n1"]);
    let all_exist = |s: &Snapshot| i64::try_from(pods(s).len()).ok() == replicas(s);
    world.wait("all serve", |s| serving(s) == pods(s).len() && all_exist(s)).await;
    for pod in world.pods().await {
        let mut status = pod.body["status"].clone();
        status["startTime"] = json!(timestamp::from_unix(1_760_000_000));
        world.set_pod_status(&pod.metadata.name, status).await;
    }
    world.settled().await;
}

#[tokio::test]
async fn a_deployment_grows_with_its_load_and_shrinks_after_it() {
    let table = Arc::new(FakeMetrics::default());
    let (world, _running) = start(table.clone()).await;
    settle(&world).await;
    table.all_use(&world.settled().await, 800);
    world.create(scaler(json!({}))).await;
    world.wait("four for 800m of 400m", |s| replicas(s) == Some(4)).await;
    let status = world.status_when(SCALER, "web", |s| s["desiredReplicas"] == 4).await;
    assert_eq!(status["currentMetrics"][0]["resource"]["current"]["averageUtilization"], 160);
    settle(&world).await;
    table.all_use(&world.settled().await, 50);
    world.pass(Duration::from_secs(120)).await;
    assert_eq!(replicas(&world.settled().await), Some(4), "it waits");
    world.pass(Duration::from_secs(240)).await;
    world.wait("one is enough", |s| replicas(s) == Some(1)).await;
}

#[tokio::test]
async fn missing_metrics_set_scaling_active_to_false() {
    let table = Arc::new(FakeMetrics::default());
    *table.1.lock() = true;
    let (world, _running) = start(table).await;
    world.create(scaler(json!({}))).await;
    let inactive = |status: &Value| is_false(status, "ScalingActive", "FailedGetResourceMetric");
    world.status_when(SCALER, "web", inactive).await;
    assert_eq!(replicas(&world.settled().await), Some(2));
    world.set_spec(SCALER, "web", &["minReplicas"], json!(3)).await;
    world.wait("but the bounds hold", |s| replicas(s) == Some(3)).await;
}
