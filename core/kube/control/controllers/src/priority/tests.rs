use super::*;
use crate::testing::{World, kind, object, pod, with_spec};
use std::sync::Arc;

fn class(name: &str, value: i64, default: bool) -> Object {
    object(json!({
        "apiVersion": "scheduling.k8s.io/v1", "kind": "PriorityClass",
        "metadata": { "name": name }, "value": value, "globalDefault": default,
        "preemptionPolicy": "Never",
    }))
}

#[tokio::test]
async fn a_pod_gets_the_priority_of_its_class_or_of_the_default() {
    let world = World::new().await.with_admission(Arc::new(Priorities));
    let of = |class: &str| with_spec(pod(class, "web"), &json!({ "priorityClassName": class }));
    let priority = |pod: &Object| pod.pointer("/spec/priority").and_then(Value::as_i64);
    assert_eq!(priority(&world.create(pod("none", "web")).await), Some(0));
    world.create(class("high", 1000, false)).await;
    world.create(class("usual", 10, true)).await;
    world.create(class("usual-too", 20, true)).await;
    let high = world.create(of("high")).await;
    assert_eq!(priority(&high), Some(1000));
    assert_eq!(high.pointer("/spec/preemptionPolicy"), Some(&json!("Never")));
    let usual = world.create(pod("usual", "web")).await;
    assert_eq!(priority(&usual), Some(10), "the lowest default");
    assert_eq!(usual.pointer("/spec/priorityClassName"), Some(&json!("usual")));
    let system = world.create(of("system-node-critical")).await;
    assert_eq!(priority(&system), Some(2_000_001_000), "known before it is stored");
    world.refuses(of("lost"), "no PriorityClass with name lost").await;
    let spec = json!({ "priorityClassName": "high", "priority": 5 });
    let error = world.objects.create(with_spec(pod("other", "web"), &spec)).await.unwrap_err();
    assert_eq!(error.causes()[0].path, "spec.priority");
}

#[tokio::test]
async fn system_priority_classes_are_created_and_recreated() {
    let (world, _running) = World::running(SystemClasses).await;
    let names = |snapshot: &Snapshot| {
        let all = snapshot.objects(&kind("scheduling.k8s.io/PriorityClass"));
        let names: Vec<String> = all.map(|class| class.metadata.name.clone()).collect();
        (names == ["system-cluster-critical", "system-node-critical"]).then_some(())
    };
    world.until("both", names).await;
    world.delete("scheduling.k8s.io/PriorityClass", None, "system-node-critical").await;
    world.until("both again", names).await;
}
