//! Random nodes, volumes and pods.

use crate::manifest::{class, node as node_with, pod as pod_with, requests, volume_claim, with};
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
        world.create(volume(number)).await;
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

/// A volume that is accessible from one node.
fn volume(node: u64) -> Value {
    let host = json!({ "key": "host", "operator": "In", "values": [format!("n{node}")] });
    json!({
        "apiVersion": "v1", "kind": "PersistentVolume", "metadata": { "name": format!("v{node}") },
        "spec": {
            "storageClassName": "disks", "accessModes": ["ReadWriteOnce"],
            "capacity": { "storage": "1Gi" }, "hostPath": { "path": "/disks/v" },
            "nodeAffinity": { "required": { "nodeSelectorTerms": [{ "matchExpressions": [host] }] } },
        },
    })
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
    let required = |topology: &str| {
        let term = json!([{ "labelSelector": selector, "topologyKey": topology }]);
        json!({ "requiredDuringSchedulingIgnoredDuringExecution": term })
    };
    let mut spec = match app % DEMANDS {
        0 => json!({ "nodeSelector": { "disk": "1" } }),
        1 => {
            let slow = json!([{ "key": "disk", "operator": "NotIn", "values": ["1"] }]);
            let terms = json!({ "nodeSelectorTerms": [{ "matchExpressions": slow }] });
            json!({ "affinity": { "nodeAffinity": {
                "requiredDuringSchedulingIgnoredDuringExecution": terms } } })
        }
        2 => json!({ "tolerations": [{ "key": "private", "operator": "Exists" }] }),
        3 => json!({ "affinity": { "podAntiAffinity": required("host") } }),
        4 => json!({ "affinity": { "podAffinity": required("zone") } }),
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
            let volume = json!({ "name": "data", "persistentVolumeClaim": { "claimName": claim } });
            json!({ "volumes": [volume] })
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
