//! `NodeResourcesFit` and `NodeResourcesBalancedAllocation`.

use crate::manifest::{node, on, pod, points, points_with, refusals, requests, with};
use quorate_scheduler::{SchedulerProfile, ScoringStrategy};
use serde_json::{Value, json};

/// One node with 4 cores, 8 GiB and two GPUs, of which 3 cores, 1 GiB and one GPU are taken.
fn cluster() -> Vec<Value> {
    let more = json!({ "example.com/gpu": "2", "ephemeral-storage": "10Gi" });
    let taken = requests(json!({ "cpu": "3", "memory": "1Gi", "example.com/gpu": "1" }));
    vec![
        node("a", json!({ "status": { "allocatable": more } })),
        on("a", pod("there", json!({ "containers": taken }))),
    ]
}

#[test]
fn a_pod_fits_if_the_node_has_enough_of_all_it_requests() {
    let table = [
        ("nothing", json!({}), ""),
        ("the last core", json!({ "cpu": "1" }), ""),
        ("more than the last core", json!({ "cpu": "1001m" }), "Insufficient cpu"),
        ("all memory", json!({ "memory": "7Gi" }), ""),
        ("more memory", json!({ "memory": "7169Mi" }), "Insufficient memory"),
        ("the last GPU", json!({ "example.com/gpu": "1" }), ""),
        ("one GPU more", json!({ "example.com/gpu": "2" }), "Insufficient example.com/gpu"),
        ("what no node has", json!({ "example.com/fpga": "1" }), "Insufficient example.com/fpga"),
        ("nothing of what no node has", json!({ "example.com/fpga": "0" }), ""),
        ("its disk", json!({ "ephemeral-storage": "10Gi" }), ""),
        ("more disk", json!({ "ephemeral-storage": "11Gi" }), "Insufficient ephemeral-storage"),
    ];
    for (what, amounts, why) in table {
        let refusals =
            refusals(&cluster(), &pod("new", json!({ "containers": requests(amounts) })));
        let expected = format!("NodeResourcesFit: {why}");
        assert_eq!(refusals.get("a"), (!why.is_empty()).then_some(&expected), "{what}");
    }
}

#[test]
fn containers_count_together_and_init_containers_one_by_one() {
    let container = |name: &str, cpu: &str| {
        let resources = json!({ "requests": { "cpu": cpu } });
        json!({ "name": name, "image": "app:1", "resources": resources })
    };
    let sidecar = |cpu| with(container("sidecar", cpu), json!({ "restartPolicy": "Always" }));
    let (half, one) = (container("a", "500m"), container("b", "1"));
    let table = [
        ("two halves", json!([half, half]), json!([]), true),
        ("three halves", json!([half, half, half]), json!([]), false),
        ("one after the other", json!([half]), json!([one, one]), true),
        ("a large one at first", json!([half]), json!([container("c", "1100m")]), false),
        ("a sidecar beside", json!([half]), json!([sidecar("500m")]), true),
        ("a larger sidecar beside", json!([half]), json!([sidecar("600m")]), false),
        ("a sidecar before the others", json!([half]), json!([sidecar("100m"), one]), false),
    ];
    for (what, containers, before, fits) in table {
        let pod = pod("new", json!({ "containers": containers, "initContainers": before }));
        assert_eq!(refusals(&cluster(), &pod).is_empty(), fits, "{what}");
    }
    let overhead = json!({ "containers": [half], "overhead": { "cpu": "600m" } });
    assert!(!refusals(&cluster(), &pod("new", overhead)).is_empty(), "overhead counts, too");
}

#[test]
fn pod_level_resources_replace_those_of_containers() {
    let (half, nothing) = (json!({ "cpu": "500m" }), json!({}));
    let table = [
        ("as much as there is", json!({ "requests": { "cpu": "1" } }), &half, ""),
        ("more", json!({ "requests": { "cpu": "1001m" } }), &half, "Insufficient cpu"),
        ("more memory", json!({ "requests": { "memory": "8Gi" } }), &half, "Insufficient memory"),
        ("a limit above the requests", json!({ "limits": { "cpu": "2" } }), &half, ""),
        ("only a limit", json!({ "limits": { "cpu": "2" } }), &nothing, "Insufficient cpu"),
        (
            "huge pages",
            json!({ "requests": { "hugepages-2Mi": "2Mi" } }),
            &nothing,
            "Insufficient hugepages-2Mi",
        ),
        (
            "what only containers have",
            json!({ "requests": { "example.com/fpga": "1" } }),
            &half,
            "",
        ),
    ];
    for (what, resources, containers, why) in table {
        let spec = json!({ "containers": requests(containers.clone()), "resources": resources });
        let refusals = refusals(&cluster(), &pod("new", spec));
        let expected = format!("NodeResourcesFit: {why}");
        assert_eq!(refusals.get("a"), (!why.is_empty()).then_some(&expected), "{what}");
    }
}

#[test]
fn the_number_of_pods_is_limited_and_those_that_have_ended_do_not_count() {
    let small = node("a", json!({ "status": { "allocatable": { "pods": "1" } } }));
    let there = on("a", pod("there", json!({})));
    let ended = with(there.clone(), json!({ "status": { "phase": "Succeeded" } }));
    let new = pod("new", json!({}));
    assert_eq!(refusals(&[small.clone(), there], &new)["a"], "NodeResourcesFit: Too many pods");
    assert!(refusals(&[small, ended], &new).is_empty());
}

#[test]
fn each_scoring_strategy_prefers_other_nodes() {
    let half =
        pod("half", json!({ "containers": requests(json!({ "cpu": "2", "memory": "4Gi" })) }));
    let cluster = [node("empty", json!({})), node("half", json!({})), on("half", half)];
    let new = pod("new", json!({ "containers": requests(json!({ "cpu": "1", "memory": "2Gi" })) }));
    let curve = ScoringStrategy::RequestedToCapacityRatio(vec![(0, 0), (25, 100), (100, 0)]);
    let table = [
        (ScoringStrategy::LeastAllocated, [("empty", 75), ("half", 25)]),
        (ScoringStrategy::MostAllocated, [("half", 75), ("empty", 25)]),
        (curve, [("empty", 100), ("half", 34)]),
    ];
    for (strategy, expected) in table {
        let profile = SchedulerProfile::default().scoring_strategy(strategy.clone());
        let found = points_with(&cluster, &new, "NodeResourcesFit", profile);
        let expected = expected.map(|(node, points)| (node.to_owned(), points));
        assert_eq!(found, expected, "{strategy:?}");
    }
}

#[test]
fn a_profile_can_pack_pods_by_an_extended_resource() {
    let gpus =
        |name: &str| node(name, json!({ "status": { "allocatable": { "example.com/gpu": "4" } } }));
    let there = requests(json!({ "example.com/gpu": "2" }));
    let cluster = [
        gpus("empty"),
        gpus("half"),
        node("none", json!({})),
        on("half", pod("there", json!({ "containers": there }))),
    ];
    let packing = || {
        let profile = SchedulerProfile::default().scoring_strategy(ScoringStrategy::MostAllocated);
        profile.scored_resources([("example.com/gpu", 3), ("cpu", 1)])
    };
    let of = |amounts| {
        let new = pod("new", json!({ "containers": requests(amounts) }));
        let found = points_with(&cluster, &new, "NodeResourcesFit", packing());
        found.into_iter().map(|(node, points)| format!("{node} {points}")).collect::<Vec<_>>()
    };
    // For a pod that requests nothing, scores count a tenth of a core.
    assert_eq!(of(json!({ "cpu": "2", "example.com/gpu": "1" })), ["half 69", "empty 31"]);
    assert_eq!(of(json!({ "cpu": "2" })), ["half 52", "empty 50", "none 50"], "without GPUs");
}

#[test]
fn balanced_allocation_prefers_equal_shares_of_cpu_and_memory() {
    let only = |amounts| pod("there", json!({ "containers": requests(amounts) }));
    let cluster = [
        node("cpu", json!({})),
        node("memory", json!({})),
        on("cpu", with(only(json!({ "cpu": "2" })), json!({ "metadata": { "name": "one" } }))),
        on("memory", only(json!({ "memory": "4Gi" }))),
    ];
    let new = pod("new", json!({ "containers": requests(json!({ "cpu": "1", "memory": "1Mi" })) }));
    let found = points(&cluster, &new, "NodeResourcesBalancedAllocation");
    assert_eq!((found[0].0.as_str(), found.len()), ("memory", 2));
    assert!(found[0].1 > found[1].1, "{found:?}");
}
