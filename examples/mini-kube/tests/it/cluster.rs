//! A cluster of separate processes, used only through kubectl: three servers and three agents run
//! the demo's manifests, while each of them is killed once. Everything converges, no pod is
//! restarted, and no acknowledged write is lost.

use super::harness::http_get;
use super::processes::World;
use super::runtimes::MANIFESTS;
use quorate_test_support::process::processes;
use quorate_test_support::until;
use std::fs;

const BEACON: &str = "apiVersion: v1
kind: Pod
metadata: { name: beacon }
spec:
  terminationGracePeriodSeconds: 0
  containers: [{ name: main, image: sh, command: [/bin/sleep, '1000'] }]
";

/// The response of the Service. The proxy of another agent may have to take over first.
fn answer(world: &World) -> String {
    let line = "get service hello -n quickstart -o jsonpath={.spec.clusterIP}";
    let address = format!("{}:8080", world.kubectl(0, line, ""));
    until("a pod answers", || http_get(&address, "/").ok().filter(|it| it.contains("version: ")))
}

#[test]
fn servers_and_agents_are_killed_and_everything_converges() {
    let Some(mut world) = World::start(3, 3) else { return };
    world.kubectl(0, "wait node --all --for=condition=Ready --timeout=120s", "");
    assert_eq!(world.kubectl(1, "get nodes -o name", "").lines().count(), 3);
    world.kubectl(1, "apply -f -", &MANIFESTS.join("---\n"));
    let rolled_out = "rollout status deployment/hello -n quickstart --timeout=170s";
    world.kubectl(2, rolled_out, "");
    assert!(answer(&world).contains("version: 1.0"));

    let mut acknowledged = Vec::new();
    let changes = [
        "scale deployment/hello -n quickstart --replicas=8",
        "set image deployment/hello -n quickstart hello=hello:2.0",
        "scale deployment/hello -n quickstart --replicas=4",
    ];
    for (at, change) in changes.into_iter().enumerate() {
        let other = (at + 1) % 3;
        world.servers[at].kill();
        world.agents[at].kill();
        for number in 0..4 {
            let name = format!("note-{at}-{number}");
            let line = format!("create configmap {name} -n quickstart --from-literal=at={at}");
            if world.run(other, &line, "").status.success() {
                acknowledged.push(format!("configmap/{name}"));
            }
        }
        world.kubectl(other, change, "");
        world.servers[at].restart();
        world.agents[at].restart();
        world.servers[at].ready();
        world.agents[at].ready();
        // The server that was down has caught up, and responds like the others.
        world.kubectl(at, rolled_out, "");
    }

    let kept = world.kubectl(0, "get configmaps -n quickstart -o name", "");
    let lost: Vec<&String> =
        acknowledged.iter().filter(|name| !kept.lines().any(|line| line == *name)).collect();
    assert!(lost.is_empty() && acknowledged.len() >= 6, "{lost:?} of {acknowledged:?} are lost");
    let restarts = "get pods -n quickstart -o \
                    jsonpath={.items[*].status.containerStatuses[*].restartCount}";
    // Pods that were removed by scaling down may still be terminating.
    let restarts = world.kubectl(1, restarts, "");
    let counts: Vec<&str> = restarts.split_whitespace().collect();
    let kept = counts.len() >= 4 && counts.iter().all(|count| *count == "0");
    assert!(kept, "agents find their pods again; restarts: {restarts}");
    assert!(answer(&world).contains("version: 2.0"));
    for server in 0..3 {
        let logs = world.kubectl(server, "logs deployment/hello -n quickstart", "");
        assert!(logs.contains("hello 2.0 listens on"), "{logs}");
        let exec = "exec deployment/hello -n quickstart -- /bin/echo from another process";
        assert_eq!(world.kubectl(server, exec, ""), "from another process\n");
    }

    world.kubectl(2, "delete namespace quickstart --timeout=170s", "");
    let left = processes(&world.root.path().join("images"));
    assert_eq!(left.len(), world.agents.len(), "only agents know of images, no pod is left");

    // Nodes also run static pods, which appear and disappear with their manifest.
    let manifests = world.root.path().join("manifests");
    fs::create_dir(&manifests).unwrap();
    fs::write(manifests.join("beacon.yaml"), BEACON).unwrap();
    let beacons = ["a", "b", "c"].map(|name| format!("pod/beacon-node-{name}"));
    for beacon in &beacons {
        world.kubectl(0, &format!("wait {beacon} --for=create --timeout=60s"), "");
        world.kubectl(1, &format!("wait {beacon} --for=condition=Ready --timeout=60s"), "");
    }
    fs::remove_file(manifests.join("beacon.yaml")).unwrap();
    for beacon in &beacons {
        world.kubectl(2, &format!("wait {beacon} --for=delete --timeout=60s"), "");
    }
}
