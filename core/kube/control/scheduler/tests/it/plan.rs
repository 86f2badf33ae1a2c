//! A plan says what the running scheduler does.

use crate::manifest::{affinity, app, node, on, pod, requesting, requests, with};
use crate::world::{World, key, node_of};
use quorate_scheduler::{Gang, Permit, Plugin, PodView, Refusal, SchedulerProfile};
use serde_json::{Value, json};

/// Pods with names like `GANG-1` run in threes. The pod `denied` is never permitted.
#[derive(Debug)]
struct Trios;

impl Plugin for Trios {
    type State = ();

    fn name(&self) -> &'static str {
        "Trios"
    }

    fn gang(&self, pod: PodView<'_>) -> Option<Gang> {
        Some(Gang::new(pod.key.name.split_once('-')?.0, 3))
    }

    fn permit(&self, (): &mut (), pod: PodView<'_>, _: &str) -> Permit {
        if pod.key.name == "denied" {
            Permit::Deny(Refusal("no".to_owned()))
        } else {
            Permit::Allow
        }
    }
}

fn with_one_gpu() -> Value {
    node("a", json!({ "status": { "allocatable": { "example.com/gpu": "1" } } }))
}

fn running() -> [Value; 2] {
    ["old-1", "old-2"].map(|name| on("a", requesting(name, "0")))
}

fn pending() -> Vec<Value> {
    let gpu = json!({ "containers": requests(json!({ "example.com/gpu": "1" })) });
    let mut pods = vec![pod("gated", json!({ "schedulingGates": [{ "name": "wait" }] }))];
    pods.extend(["big-1", "big-2", "big-3"].map(|name| requesting(name, "2")));
    pods.extend(["gpu1", "gpu2"].map(|name| pod(name, gpu.clone())));
    pods.extend(
        ["new-1", "denied", "few-1", "new-2", "new-3", "old-3"]
            .map(|name| requesting(name, "500m")),
    );
    pods
}

const BOUND: [&str; 5] = ["gpu1", "new-1", "new-2", "new-3", "old-3"];

#[tokio::test]
async fn a_plan_of_objects_agrees_with_the_scheduler() {
    let mut pods = [running().to_vec(), pending()].concat();
    pods.push(pod("after", affinity("podAffinity", json!([app("old-3", "host")]))));
    let profile = SchedulerProfile::default().plugin(Trios);
    let plan = profile.plan_objects(pods.iter().cloned().chain([with_one_gpu()])).unwrap();
    let bound: Vec<_> =
        plan.iter().filter(|(_, it)| it.node.is_some()).map(|(key, _)| key.name.as_str()).collect();
    assert_eq!(bound, [&["after"][..], &BOUND].concat());
    let world = World::new(&[with_one_gpu()]).await;
    for pod in pods {
        world.create(pod).await;
    }
    let _scheduler = world.schedule(profile);
    for name in bound {
        world.bound(name).await;
    }
    for (key, planned) in plan {
        if let Some(reason) = planned.reason {
            let said = world.waits(&key.name).await;
            assert!(said.ends_with(&reason), "{said} / {reason}");
        }
        assert_eq!(node_of(&world.cache.snapshot(), &key.name), planned.node);
    }
}

#[test]
fn objects_get_their_defaults_and_may_preempt() {
    let main = json!({ "name": "main", "image": "app", "resources": { "limits": { "example.com/gpu": "1" } } });
    let gpu = |name| pod(name, json!({ "containers": [main] }));
    let objects = [
        with_one_gpu(),
        on("a", gpu("low")),
        with(gpu("high"), json!({ "spec": { "priority": 9 } })),
    ];
    let plan = SchedulerProfile::default().plan_objects(objects).unwrap();
    assert_eq!(plan[&key("high")].victims, [key("low")]);
    SchedulerProfile::default()
        .plan_objects([pod("odd", json!({ "priority": "high" }))])
        .unwrap_err();
}

#[test]
fn a_plan_knows_gangs_gates_and_extended_resources() {
    let objects = [with_one_gpu()].into_iter().chain(running()).chain(pending());
    let plan = SchedulerProfile::default().plugin(Trios).plan_objects(objects).unwrap();
    let bound = plan.iter().filter(|(_, planned)| planned.node.is_some());
    assert_eq!(bound.map(|(key, _)| key.name.as_str()).collect::<Vec<_>>(), BOUND);
    let reason = |name| plan[&key(name)].reason.clone().unwrap();
    assert!(reason("gated").contains("scheduling gates: wait"), "{plan:?}");
    assert!(reason("gpu2").contains("Insufficient example.com/gpu"), "{plan:?}");
}
