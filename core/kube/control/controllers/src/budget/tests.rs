use super::*;
use crate::objects::select::candidates;
use crate::testing::{
    World, deployment, manifest, owned_by, pod, running_status, with_spec, with_uid,
};
use proptest::prelude::*;
use quorate_kinds::Pod;
use quorate_reconcile::Cache;

#[test]
fn disruptions_allowed_follows_min_available_and_max_unavailable() {
    // (minAvailable, maxUnavailable, pods, scale, healthy) -> (expected, desired, allowed)
    let none = Value::Null;
    let table = [
        (json!(2), none.clone(), 3, 9, 3, (3, 2, 1)),
        (json!(4), none.clone(), 3, 9, 3, (3, 4, 0)),
        (json!("50%"), none.clone(), 3, 5, 3, (5, 3, 0)),
        (json!("50%"), none.clone(), 5, 5, 5, (5, 3, 2)),
        (none.clone(), json!(1), 3, 3, 3, (3, 2, 1)),
        (none.clone(), json!(1), 3, 3, 2, (3, 2, 0)),
        (none.clone(), json!("10%"), 5, 5, 5, (5, 4, 1)),
        (none.clone(), json!(0), 5, 5, 5, (5, 5, 0)),
        (json!(0), none.clone(), 0, 0, 0, (0, 0, 0)),
        (none.clone(), none, 3, 3, 3, (0, 0, 0)),
    ];
    for (least, most, pods, scale, healthy, expected) in table {
        let mut spec = json!({ "minAvailable": least, "maxUnavailable": most });
        spec.as_object_mut().unwrap().retain(|_, value| !value.is_null());
        let counts =
            plan::counts(&serde_json::from_value(spec.clone()).unwrap(), pods, scale, healthy);
        assert_eq!((counts.expected, counts.desired, counts.allowed()), expected, "{spec}");
    }
}

fn budget(spec: &Value) -> Object {
    let selector = json!({ "selector": { "matchLabels": { "app": "web" } } });
    with_spec(manifest("policy/v1", "PodDisruptionBudget", "web", selector), spec)
}

#[tokio::test]
async fn a_disrupted_pod_is_not_healthy_for_two_minutes() {
    let world = World::new().await;
    world.create(pod("a", "web")).await;
    world.set_pod_status("a", running_status("a")).await;
    let now = timestamp::format(quorate_seams::Clock::wall(&*world.clock));
    let mut budget = world.create(budget(&json!({ "minAvailable": 0 }))).await;
    edit::set_field(&mut budget, &["status", "disruptedPods"], json!({ "a": now, "gone": now }));
    world.objects.update_status(budget).await.unwrap();
    let _running = world.start(vec![Arc::new(Budgets::default())]);
    let of = "policy/PodDisruptionBudget";
    let status = world.status_when(of, "web", |status| status["expectedPods"] == 1).await;
    assert_eq!(
        (&status["disruptedPods"], &status["currentHealthy"]),
        (&json!({ "a": now }), &json!(0))
    );
    world.pass(Duration::from_secs(130)).await;
    let status = world.status_when(of, "web", |status| status["currentHealthy"] == 1).await;
    assert_eq!(status.get("disruptedPods"), None);
}

#[tokio::test]
async fn a_budget_follows_its_pods_and_their_owner() {
    let (world, _running) = World::new().await.run_all();
    world.create(budget(&json!({ "maxUnavailable": 1 }))).await;
    world.create(deployment("web", 3)).await;
    let of = "policy/PodDisruptionBudget";
    let none = |status: &Value| status["expectedPods"] == 3 && status["disruptionsAllowed"] == 0;
    let starting = world.status_when(of, "web", none).await;
    assert_eq!(starting["conditions"][0]["status"], "False");
    let _fleet = world.fleet(&["n1"]);
    let one = world.status_when(of, "web", |status| status["disruptionsAllowed"] == 1).await;
    assert_eq!((&one["currentHealthy"], &one["desiredHealthy"]), (&json!(3), &json!(2)));
    world.set_spec("apps/Deployment", "web", &["replicas"], json!(5)).await;
    let grown = |status: &Value| status["desiredHealthy"] == 4 && status["disruptionsAllowed"] == 1;
    world.status_when(of, "web", grown).await;
}

#[tokio::test]
async fn unmanaged_pods_are_not_expected_and_an_owner_without_scale_fails_the_sync() {
    let (world, _running) = World::running(Budgets::default()).await;
    world.create(pod("alone", "web")).await;
    let budget = world.create(budget(&json!({ "maxUnavailable": 1 }))).await;
    let of = "policy/PodDisruptionBudget";
    let reason = |status: &Value| status["conditions"][0]["reason"].clone();
    let alone = world.status_when(of, "web", |status| reason(status) == "InsufficientPods").await;
    assert_eq!((&alone["expectedPods"], &alone["disruptionsAllowed"]), (&json!(0), &json!(0)));
    world.create(owned_by(pod("owned", "web"), &budget)).await;
    world.status_when(of, "web", |status| reason(status) == "SyncFailed").await;
}

#[tokio::test]
async fn a_workload_and_its_pod_concern_one_budget_however_many_there_are() {
    for applications in [3, 30] {
        let world = World::new().await;
        let budgets = Budgets::default();
        let watches = budgets.watches();
        for number in 0..applications {
            let name = format!("app{number}");
            let owner = world.create(deployment(&name, 1)).await;
            let mut pod = owned_by(pod(&name, &name), &owner);
            // Charts share the label that sorts first.
            pod.metadata.labels.insert("a".to_owned(), "shared".to_owned());
            let spec =
                json!({ "maxUnavailable": 1, "selector": { "matchLabels": pod.metadata.labels } });
            world.create(pod).await;
            world.create(manifest("policy/v1", "PodDisruptionBudget", &name, spec)).await;
            world.reconcile(&budgets, "policy/PodDisruptionBudget", &name).await;
        }
        let before = world.settled().await;
        let pod = before.list::<Pod>().next().unwrap();
        assert_eq!(
            candidates::<PodDisruptionBudget>(&before, "shop", &pod.metadata().labels).len(),
            1
        );
        world.set_spec("apps/Deployment", "app1", &["replicas"], json!(2)).await;
        let after = world.settled().await;
        let change = &before.changes_to(&after)[0];
        let woken: Vec<_> = watches.iter().flat_map(|watch| watch.keys(&after, change)).collect();
        assert_eq!(woken, [ObjectKey::namespaced("shop", "app1")]);
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 64, ..ProptestConfig::default() })]

    /// Compares incremental updates with a full evaluation.
    #[test]
    fn incremental_evaluation_equals_full_evaluation(
        events in prop::collection::vec(
            (0u8..4, any::<bool>(), any::<bool>(), 0u8..3, any::<bool>()),
            1..40,
        ),
    ) {
        let (cache, feeder) = Cache::builder().synced(Arc::default(), []);
        let budget = with_uid(budget(&json!({ "maxUnavailable": 1 })), "budget");
        let budget = Typed::<PodDisruptionBudget>::decode(budget).unwrap();
        let selector = selector_of(&budget);
        let mut known = SelectedPods::default();
        for (number, fits, is_ready, owner, is_gone) in events {
            let name = format!("p{number}");
            let mut pod = pod(&name, if fits { "web" } else { "other" });
            if owner > 0 {
                let mut reference = budget.object.owner_reference();
                reference.uid = Uid::from_stored(format!("set-{owner}"));
                pod.metadata.owner_references.push(reference);
            }
            if is_ready {
                pod.body.insert("status".to_owned(), running_status(&name));
            }
            if is_gone {
                feeder.remove(&Pod::group_kind(), pod.key());
            } else {
                feeder.put(pod);
            }
            let snapshot = cache.snapshot();
            let view = View { snapshot: &snapshot, budget: &budget, selector: selector.as_ref() };
            view.reevaluate(&mut known, [name].into());
            prop_assert_eq!(&known, &view.evaluate_all(&mut SelectedPods::default()));
        }
    }
}
