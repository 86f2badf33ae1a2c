//! Random nodes, volumes and pods.

use crate::manifest::{
    affinity, claiming, class, node as node_with, pod as pod_with, requests, volume_claim,
    volume_on, with,
};
use crate::world::World;
use quorate_seams::{Random, SeededRandom};
use serde_json::{Value, json};

/// The number of kinds of demands. All pods of an application have the same.
const DEMANDS: u64 = 10;

/// Random numbers below a limit.
pub(super) struct Dice(SeededRandom);

impl Dice {
    pub(super) fn new(seed: u64) -> Self {
        Self(SeededRandom::new(seed))
    }

    pub(super) fn below(&self, limit: u64) -> u64 {
        self.0.next_u64() % limit
    }
}

/// A world with this many nodes. Every second one has a volume.
pub(super) async fn world(nodes: u64, dice: &Dice) -> World {
    let all: Vec<Value> = (0..nodes).map(|number| node(number, dice)).collect();
    let world = World::new(&all).await;
    let class = class("disks", "kubernetes.io/no-provisioner", "WaitForFirstConsumer");
    world.create(class).await;
    for number in (0..nodes).step_by(2) {
        world.create(volume_on(&format!("n{number}"), &format!("v{number}"), "1Gi")).await;
    }
    world
}

fn node(number: u64, dice: &Dice) -> Value {
    let labels =
        json!({ "zone": format!("z{}", dice.below(3)), "disk": dice.below(2).to_string() });
    let taint = json!([{ "key": "private", "value": "yes", "effect": "NoSchedule" }]);
    let allocatable = json!({
        "cpu": (1 + dice.below(4)).to_string(), "pods": "8", "example.com/gpu": dice.below(3).to_string(),
    });
    let changes = json!({
        "metadata": { "labels": labels }, "status": { "allocatable": allocatable },
        "spec": { "taints": if dice.below(5) == 0 { taint } else { json!([]) } },
    });
    node_with(&format!("n{number}"), changes)
}

/// The name of a pod.
pub(super) fn name(number: u64) -> String {
    format!("p{number}")
}

/// A pod that can be created now: what it refers to exists.
pub(super) async fn pod(world: &World, number: u64, priorities: u64, dice: &Dice) -> Value {
    let app = dice.below(2 * DEMANDS);
    let mut amounts = json!({ "cpu": format!("{}m", 100 + dice.below(900)) });
    let selector = json!({ "matchLabels": { "app": format!("a{app}") } });
    let term = |topology: &str| json!([{ "labelSelector": selector, "topologyKey": topology }]);
    let mut spec = match app % DEMANDS {
        0 => json!({ "nodeSelector": { "disk": "1" } }),
        1 => {
            let slow = json!([{ "key": "disk", "operator": "NotIn", "values": ["1"] }]);
            affinity("nodeAffinity", json!({ "nodeSelectorTerms": [{ "matchExpressions": slow }] }))
        }
        2 => json!({ "tolerations": [{ "key": "private", "operator": "Exists" }] }),
        3 => affinity("podAntiAffinity", term("host")),
        4 => affinity("podAffinity", term("zone")),
        5 => json!({ "topologySpreadConstraints": [{
            "maxSkew": 1, "topologyKey": "zone", "whenUnsatisfiable": "DoNotSchedule",
            "labelSelector": selector,
        }] }),
        6 => {
            amounts["example.com/gpu"] = json!("1");
            json!({})
        }
        7 => {
            let claim = format!("c{number}");
            world.create(volume_claim(&claim, "disks")).await;
            claiming(&claim)
        }
        _ => json!({}),
    };
    spec["priority"] = json!(dice.below(priorities));
    spec["containers"] = requests(amounts);
    if app % DEMANDS == 8 {
        spec["containers"][0]["ports"] = json!([{ "containerPort": 80, "hostPort": 8080 }]);
    }
    let metadata = json!({ "name": name(number), "labels": { "app": format!("a{app}") } });
    with(pod_with("p", spec), json!({ "metadata": metadata }))
}
