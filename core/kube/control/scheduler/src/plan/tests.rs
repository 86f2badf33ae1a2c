use super::support::plan;
use super::*;
use crate::Amounts;
use crate::NodeInfo;
use crate::placement::Placement;
use crate::plugins::runtime_class::RUNTIME_LABEL_PREFIX;
use proptest::prelude::*;
use quorate_kinds::{Taint, Toleration};
use quorate_resources::Object;
use quorate_types::{ObjectKey, Uid};
use serde_json::{Value, json};

fn pod(name: &str, cpu_milli: i64) -> PodInfo {
    PodInfo {
        object: Arc::new(Object::new::<Pod>(ObjectKey::namespaced("d", name))),
        key: ObjectKey::namespaced("d", name),
        requests: Amounts { cpu_milli, memory_bytes: 0, pods: 1 },
        node_selector: BTreeMap::new(),
        tolerations: Vec::new(),
        runtime_class: None,
        controller: Some(Uid::from_stored("set")),
        priority: 0,
        preempts: true,
        placement: Placement::default(),
    }
}

fn node(name: &str, cpu_milli: i64) -> NodeInfo {
    NodeInfo {
        name: name.to_owned(),
        ready: true,
        allocatable: Amounts { cpu_milli, memory_bytes: 1 << 30, pods: 10 },
        ..NodeInfo::default()
    }
}

fn decide_one(node: NodeInfo, pod: PodInfo) -> Result<String, String> {
    place(&mut vec![node], vec![pod]).remove(0)
}

#[test]
fn pods_of_one_controller_spread_over_the_nodes() {
    let mut nodes = ["a", "b", "c"].map(|name| node(name, 4000)).to_vec();
    let pods = (0..6).map(|n| pod(&format!("p{n}"), 100)).collect();
    let mut where_to: Vec<_> = place(&mut nodes, pods).into_iter().flatten().collect();
    where_to.sort();
    assert_eq!(where_to, ["a", "a", "b", "b", "c", "c"]);
}

#[test]
fn a_batch_does_not_overcommit_and_says_why() {
    let mut nodes = vec![node("a", 1000), node("b", 500)];
    let pods = (0..4).map(|n| pod(&format!("p{n}"), 500)).collect();
    let placed = place(&mut nodes, pods);
    assert_eq!(placed.iter().flatten().count(), 3);
    assert_eq!(placed[3], Err("0/2 nodes are available: 2 Insufficient cpu.".into()));
}

#[test]
fn each_filter_rejects_with_its_own_reason() {
    let cordoned = NodeInfo { unschedulable: true, ..node("a", 1000) };
    assert!(decide_one(cordoned, pod("p", 1)).unwrap_err().contains("unschedulable"));
    let silent = NodeInfo { ready: false, ..node("a", 1000) };
    assert!(decide_one(silent, pod("p", 1)).unwrap_err().contains("not ready"));
    let mut picky = pod("p", 1);
    picky.node_selector.insert("disk".into(), "ssd".into());
    assert!(decide_one(node("a", 1000), picky.clone()).unwrap_err().contains("node selector"));
    let mut fast = node("a", 1000);
    fast.labels.insert("disk".into(), "ssd".into());
    assert_eq!(decide_one(fast, picky), Ok("a".into()));
    let mut guest = pod("p", 1);
    guest.runtime_class = Some("wasm".into());
    assert!(decide_one(node("a", 1000), guest.clone()).unwrap_err().contains("\"wasm\""));
    let mut able = node("a", 1000);
    able.labels.insert(format!("{RUNTIME_LABEL_PREFIX}wasm"), "true".into());
    assert_eq!(decide_one(able.clone(), guest.clone()), Ok("a".into()));
    for (kind, value, fits) in
        [("wasm", "true", [false, true]), ("process", "default", [true, false])]
    {
        let mut sick = able.clone();
        sick.labels.insert(format!("quorate.dev/unhealthy-{kind}"), value.into());
        assert_eq!(
            [guest.clone(), pod("p", 1)].map(|it| decide_one(sick.clone(), it).is_ok()),
            fits
        );
    }
}

#[test]
fn taints_repel_unless_tolerated() {
    let taint = Taint {
        key: "gpu".into(),
        value: Some("yes".into()),
        effect: "NoSchedule".into(),
        ..Taint::default()
    };
    let tainted = NodeInfo { taints: vec![taint], ..node("a", 1000) };
    let refused = decide_one(tainted.clone(), pod("p", 1)).unwrap_err();
    assert!(refused.contains("untolerated taint {gpu: yes}"), "{refused}");
    let bears = |operator: &str, value: Option<&str>| {
        let toleration = Toleration {
            key: Some("gpu".into()),
            operator: Some(operator.into()),
            value: value.map(Into::into),
            ..Toleration::default()
        };
        PodInfo { tolerations: vec![toleration], ..pod("p", 1) }
    };
    assert!(decide_one(tainted.clone(), bears("Exists", None)).is_ok());
    assert!(decide_one(tainted.clone(), bears("Equal", Some("yes"))).is_ok());
    assert!(decide_one(tainted, bears("Equal", Some("no"))).is_err());
}

/// A pod as a manifest describes it, with labels.
fn described(name: &str, app: &str, mut spec: Value) -> PodInfo {
    spec["containers"] = json!([{"name": "main"}]);
    let metadata = json!({"name": name, "namespace": "d", "labels": {"app": app}});
    let pod = json!({"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec});
    let object: Object = serde_json::from_value(pod).unwrap();
    let typed: Pod = object.decode().unwrap();
    let placement = Placement::read(&typed.spec.unwrap(), &object);
    PodInfo { object: Arc::new(object), placement, controller: None, ..pod_of(name, 0) }
}

fn pod_of(name: &str, priority: i32) -> PodInfo {
    PodInfo { priority, ..pod(name, 100) }
}

/// Two nodes in each of two zones.
fn zones() -> Vec<NodeInfo> {
    let in_zone = |(name, zone): (&str, &str)| {
        let labels = [("zone", zone), ("host", name)].map(|(k, v)| (k.to_owned(), v.to_owned()));
        NodeInfo { labels: labels.into(), ..node(name, 1000) }
    };
    [("a1", "a"), ("a2", "a"), ("b1", "b"), ("b2", "b")].map(in_zone).to_vec()
}

fn place(nodes: &mut Vec<NodeInfo>, pods: Vec<PodInfo>) -> Vec<Result<String, String>> {
    let told = |placed| match placed {
        Placed::Bound(node) => Ok(node),
        Placed::Pending(verdict, _) => Err(verdict.why.to_string()),
        Placed::Reserved => panic!("the profile has no plugin that could make a pod wait"),
    };
    plan(&SchedulerProfile::default(), nodes, pods).into_iter().map(told).collect()
}

fn term(app: &str, topology: &str) -> Value {
    json!([{"labelSelector": {"matchLabels": {"app": app}}, "topologyKey": topology}])
}

#[test]
fn node_affinity_requires_and_prefers() {
    let zone = |values: &[&str]| json!({"matchExpressions": [{"key": "zone", "operator": "In", "values": values}]});
    let affinity = |required: Value| {
        let preferred = json!([{"weight": 5, "preference": zone(&["b"])}]);
        json!({"affinity": {"nodeAffinity": {
            "requiredDuringSchedulingIgnoredDuringExecution": {"nodeSelectorTerms": [required]},
            "preferredDuringSchedulingIgnoredDuringExecution": preferred,
        }}})
    };
    let placed = |required| place(&mut zones(), vec![described("p", "web", affinity(required))]);
    assert_eq!(placed(zone(&["a", "b"])), [Ok("b1".into())]);
    assert_eq!(placed(zone(&["a"])), [Ok("a1".into())]);
    let nowhere = placed(zone(&["c"])).remove(0).unwrap_err();
    assert!(nowhere.contains("4 node(s) didn't match Pod's node affinity"), "{nowhere}");
}

#[test]
fn pod_affinity_and_anti_affinity_hold_within_one_batch() {
    let required = "requiredDuringSchedulingIgnoredDuringExecution";
    let apart = json!({"affinity": {"podAntiAffinity": {required: term("db", "zone")}}});
    let near = json!({"affinity": {"podAffinity": {required: term("db", "zone")}}});
    let mut nodes = zones();
    let pods = (0..3).map(|n| described(&format!("db{n}"), "db", apart.clone())).collect();
    let placed = place(&mut nodes, pods);
    assert_eq!(placed[..2], [Ok("a1".into()), Ok("b1".into())]);
    assert!(placed[2].as_ref().unwrap_err().contains("anti-affinity rules"), "{placed:?}");
    // The anti-affinity of an existing pod counts, though the new pod has none.
    let plain = described("db3", "db", json!({}));
    assert!(place(&mut nodes, vec![plain])[0].is_err());
    let mut nodes = zones();
    let lonely = place(&mut nodes, vec![described("web", "web", near.clone())]).remove(0);
    assert!(lonely.unwrap_err().contains("didn't match pod affinity rules"));
    let first = vec![described("db0", "db", near.clone()), described("web", "web", near)];
    let together = place(&mut nodes, first);
    assert!(together.iter().all(|placed| placed.as_ref().is_ok_and(|node| node.starts_with('a'))));
}

#[test]
fn pods_are_spread_as_evenly_as_they_ask_for() {
    let selector = json!({"matchLabels": {"app": "web"}});
    let rule = json!({"topologySpreadConstraints": [{
        "maxSkew": 1, "topologyKey": "zone", "whenUnsatisfiable": "DoNotSchedule",
        "labelSelector": selector,
    }]});
    let mut nodes = zones();
    nodes[2].unschedulable = true;
    nodes[3].unschedulable = true;
    let pods = (0..2).map(|n| described(&format!("p{n}"), "web", rule.clone())).collect();
    let placed = place(&mut nodes, pods);
    assert!(placed[0].is_ok());
    assert!(placed[1].as_ref().unwrap_err().contains("topology spread constraints"), "{placed:?}");
}

#[test]
fn a_pod_runs_where_its_volume_is() {
    let node = |name: &str| {
        json!({
            "apiVersion": "v1", "kind": "Node", "metadata": {"name": name, "labels": {"host": name}},
            "status": {
                "allocatable": {"cpu": "1", "memory": "1Gi", "pods": "10"},
                "conditions": [{"type": "Ready", "status": "True"}],
            },
        })
    };
    let host = json!({"matchExpressions": [{"key": "host", "operator": "In", "values": ["b"]}]});
    let volume = json!({
        "apiVersion": "v1", "kind": "PersistentVolume", "metadata": {"name": "v"},
        "spec": {
            "claimRef": {"namespace": "d", "name": "data", "uid": "data"},
            "nodeAffinity": {"required": {"nodeSelectorTerms": [host]}},
        },
    });
    let claim = json!({
        "apiVersion": "v1", "kind": "PersistentVolumeClaim",
        "metadata": {"namespace": "d", "name": "data", "uid": "data"}, "spec": {"volumeName": "v"},
    });
    let pod = json!({
        "apiVersion": "v1", "kind": "Pod", "metadata": {"namespace": "d", "name": "p"},
        "spec": {
            "containers": [{"name": "main", "image": "db"}],
            "volumes": [{"name": "v", "persistentVolumeClaim": {"claimName": "data"}}],
        },
    });
    let objects = [node("a"), node("b"), node("c"), volume, claim, pod];
    let planned = SchedulerProfile::default().plan_objects(objects).unwrap();
    assert_eq!(planned[&ObjectKey::namespaced("d", "p")].node.as_deref(), Some("b"), "{planned:?}");
}

#[test]
fn preemption_evicts_the_fewest_pods_of_the_lowest_priority() {
    let mut nodes = ["a", "b"].map(|name| node(name, 300)).to_vec();
    for (at, name, priority) in
        [(0, "a0", 5), (0, "a1", 5), (0, "a2", 5), (1, "b0", 1), (1, "b1", 5), (1, "b2", 2)]
    {
        nodes[at].pods.push(Arc::new(pod_of(name, priority)));
    }
    let urgent =
        PodInfo { requests: Amounts { cpu_milli: 200, ..pod("x", 0).requests }, ..pod_of("x", 9) };
    let ask = |pod: PodInfo| match plan(&SchedulerProfile::default(), &mut nodes.clone(), vec![pod])
        .remove(0)
    {
        Placed::Pending(_, nomination) => nomination,
        other => panic!("there was room: {other:?}"),
    };
    let room = ask(urgent.clone()).unwrap();
    let victims: Vec<&str> = room.victims.iter().map(|pod| pod.key.name.as_str()).collect();
    assert_eq!((room.node.as_str(), victims), ("b", vec!["b2", "b0"]));
    assert!(ask(PodInfo { preempts: false, ..urgent.clone() }).is_none());
    assert!(ask(PodInfo { priority: 1, ..urgent }).is_none(), "nobody is less important");
}

proptest! {
    #![proptest_config(random_tests::seeded())]

    /// No node is over-committed, and a pod remains unplaced only if it fits on no node.
    #[test]
    fn plans_never_overcommit_and_never_give_up_early(
        sizes in proptest::collection::vec(0i64..2000, 1..6),
        asks in proptest::collection::vec(1i64..1500, 0..40),
    ) {
        let mut nodes: Vec<_> = sizes.iter().enumerate().map(|(n, size)| node(&format!("n{n}"), *size)).collect();
        for (n, ask) in asks.into_iter().enumerate() {
            let fits = nodes.iter().any(|node| {
                node.requested.cpu_milli + ask <= node.allocatable.cpu_milli
                    && node.requested.pods < node.allocatable.pods
            });
            let placed = place(&mut nodes, vec![pod(&format!("p{n}"), ask)]);
            prop_assert_eq!(placed[0].is_ok(), fits);
            for node in &nodes {
                prop_assert!(node.requested.cpu_milli <= node.allocatable.cpu_milli);
                prop_assert!(node.requested.pods <= node.allocatable.pods);
            }
        }
    }
}
