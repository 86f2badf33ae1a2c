//! The life of the service, with real processes on machines of their own.

#![allow(clippy::unwrap_used, reason = "helpers of tests fail as tests do")]

mod machine;

use machine::{Machine, Network, read};
use quorate_test_support::process::Signal;
use quorate_test_support::{installed, netns, until};
use serde_json::{Value, json};
use std::path::Path;

const FIRST: &str = env!("CARGO_BIN_EXE_ci-runner");
const NEXT: &str = env!("CARGO_BIN_EXE_ci-runner-next");
const BUILDS: &str = "/apis/ci.example.dev/v1/namespaces/default/builds";

/// Submits builds that leave a line in a file each time they run.
struct Builds<'a> {
    dir: &'a Path,
    names: Vec<String>,
}

impl Builds<'_> {
    /// `field` is the name of the script in the release of that server. The build ends once the file `until` exists.
    fn submit(&mut self, server: &Machine, name: &str, field: &str, until: &str) {
        let dir = self.dir.display();
        let script = format!(
            "echo ran >>{dir}/{name}; until [ -e {dir}/{until} ]; do sleep 0.1; done; echo {name} is done"
        );
        let mut spec = json!({ field: script });
        if field == "script" {
            spec["trace"] = json!(false);
        }
        server.ok("POST", BUILDS, Some(&build(name, &spec)));
        self.names.push(name.to_owned());
    }

    fn run(&mut self, server: &Machine, name: &str, field: &str) {
        self.submit(server, name, field, name);
        succeeded(server, name);
    }
}

fn build(name: &str, spec: &Value) -> Value {
    json!({ "apiVersion": "ci.example.dev/v1", "kind": "Build", "metadata": { "name": name }, "spec": spec })
}

/// Creates the Service `web`, and its pod on a node. `mark` is in the pod's command line.
fn serve_web(server: &Machine, node: &str, mark: &Path) {
    let metadata = json!({ "name": "web", "labels": { "app": "web" } });
    let args = json!(["-m", "http.server", "--directory", mark.join("nothing")]);
    let container = json!({ "name": "web", "image": "file:///usr/bin/python3", "args": args });
    let pod =
        json!({ "metadata": metadata, "spec": { "nodeName": node, "containers": [container] } });
    server.ok("POST", "/api/v1/namespaces/default/pods", Some(&pod));
    let spec = json!({ "selector": { "app": "web" }, "ports": [{ "port": 8000 }] });
    let service = json!({ "metadata": metadata, "spec": spec });
    server.ok("POST", "/api/v1/namespaces/default/services", Some(&service));
}

fn succeeded(server: &Machine, name: &str) {
    until(&format!("{name} succeeds"), || {
        let phase = &server.ok("GET", &format!("{BUILDS}/{name}"), None)["status"]["phase"];
        assert_ne!(phase, "Failed", "{name}");
        phase == "Succeeded"
    });
}

fn members(server: &Machine, having: &str) -> Vec<String> {
    let members = server.ok("GET", "/maintenance/members", None);
    let members = members.as_array().unwrap().iter().filter(|member| member[having] == true);
    let mut names: Vec<String> =
        members.map(|it| it["name"].as_str().unwrap().to_owned()).collect();
    names.sort();
    names
}

fn remove(server: &Machine, name: &str) {
    server.ok("POST", "/maintenance/remove-member", Some(&json!({ "name": name })));
    server.ok("DELETE", &format!("/api/v1/nodes/{name}"), None);
}

/// Leaves only one node for new pods.
fn schedule_on(server: &Machine, only: &str) {
    until("the node is ready", || {
        let node = server.request("GET", &format!("/api/v1/nodes/{only}"), None).1;
        let node: Value = serde_json::from_str(&node).unwrap_or_default();
        let conditions = node["status"]["conditions"].as_array().cloned().unwrap_or_default();
        conditions.iter().any(|it| it["type"] == "Ready" && it["status"] == "True")
    });
    for node in server.ok("GET", "/api/v1/nodes", None)["items"].as_array().unwrap() {
        let name = node["metadata"]["name"].as_str().unwrap();
        let patch = json!({ "spec": { "unschedulable": name != only } });
        server.ok("PATCH", &format!("/api/v1/nodes/{name}"), Some(&patch));
    }
}

#[test]
fn from_one_machine_to_three_through_an_upgrade_and_back() {
    if ["curl", "nsenter", "python3", "unshare"].into_iter().all(|name| installed(name).is_some()) {
        netns::on_machine(life);
    }
}

fn life() {
    let network = Network::new();
    let mut builds = Builds { dir: network.root.path(), names: Vec::new() };
    let mut servers: Vec<Machine> =
        (1..=3).map(|n| network.machine(&format!("ci-{n}.test"), 10 + n)).collect();
    let mut worker = network.machine("worker.test", 20);

    // Alone.
    let [one, two, three] = &mut servers[..] else { unreachable!() };
    one.spawn(&[FIRST], None);
    one.started();
    builds.run(one, "alone", "script");
    assert_eq!(one.request_with("", "GET", BUILDS, None).0, 403);
    assert_eq!(one.request_with("wrong", "GET", BUILDS, None).0, 401);
    for path in ["/log/alone", "/credits/default"] {
        assert_eq!(one.request_with("", "GET", path, None).0, 401);
    }

    // Two servers and a worker join at once. Every server reads the log of a pod on any machine.
    two.spawn(&[FIRST], Some((one, "server-token")));
    three.spawn(&[FIRST], Some((one, "server-token")));
    worker.spawn(&[FIRST, "worker"], Some((one, "join-token")));
    two.started();
    three.started();
    assert_eq!(members(three, "votes"), ["ci-1.test", "ci-2.test", "ci-3.test"]);
    schedule_on(two, "worker.test");
    builds.run(two, "on-worker", "script");
    for server in &servers {
        assert_eq!(server.ok("GET", "/log/alone", None), "alone is done\n");
        assert_eq!(server.ok("GET", "/log/on-worker", None), "on-worker is done\n");
    }

    // Later starts do without the file of the token.
    let [one, two, _] = &mut servers[..] else { unreachable!() };
    for (machine, program) in [(&mut *two, &[FIRST][..]), (&mut worker, &[FIRST, "worker"])] {
        machine.signal(Signal::TERM);
        machine.spawn(program, Some((one, "deleted-token")));
    }
    two.started();

    // A build on a server reaches a Service whose pod is on the worker.
    serve_web(&servers[0], "worker.test", builds.dir);
    schedule_on(&servers[0], "ci-3.test");
    let call = json!({ "team": "web", "script": "until curl --silent --noproxy '*' --max-time 2 http://web:8000; do sleep 0.2; done" });
    servers[0].ok("POST", BUILDS, Some(&build("caller", &call)));
    succeeded(&servers[0], "caller");

    // The leader is killed in the middle of a build on its own machine.
    let leader = members(&servers[0], "leads").remove(0);
    let at = servers.iter().position(|server| server.name == leader).unwrap();
    let other = (at + 1) % 3;
    schedule_on(&servers[other], &leader);
    builds.submit(&servers[other], "interrupted", "script", "go-on");
    until("the build runs", || builds.dir.join("interrupted").exists());
    servers[at].signal(Signal::KILL);
    // The worker was only given the first server.
    schedule_on(&servers[other], "worker.test");
    builds.run(&servers[other], "without-leader", "script");
    std::fs::write(builds.dir.join("go-on"), "").unwrap();
    servers[at].spawn(&[FIRST], None);
    servers[at].started();
    succeeded(&servers[other], "interrupted");

    // One server after the other is upgraded, the last at a new address. Both releases take and show builds.
    for at in 0..3 {
        assert!(servers[at].signal(Signal::TERM));
        if at == 2 {
            network.assign(&mut servers[at], 33);
        }
        servers[at].spawn(&[NEXT], None);
        servers[at].started();
        builds.run(&servers[at], &format!("next-{at}"), "commands");
        if let Some(old) = servers.get(at + 1) {
            builds.run(old, &format!("first-{at}"), "script");
            let spec = &old.ok("GET", &format!("{BUILDS}/next-{at}"), None)["spec"];
            assert!(spec["script"].as_str().unwrap().contains("is done"), "{spec}");
        }
    }
    let spec = &servers[0].ok("GET", &format!("{BUILDS}/alone"), None)["spec"];
    assert_eq!((&spec["timeoutSeconds"], &spec["trace"]), (&json!(600), &Value::Null), "{spec}");
    assert!(spec["commands"].as_str().unwrap().contains("alone is done"), "{spec}");

    // The first machine is lost, and a new one gets its name.
    drop(servers.remove(0));
    remove(&servers[0], "ci-1.test");
    let mut new = network.machine("ci-1.test", 44);
    new.spawn(&[NEXT], Some((&servers[1], "server-token")));
    new.started();
    assert_eq!(members(&new, "votes"), ["ci-1.test", "ci-2.test", "ci-3.test"]);
    schedule_on(&new, "ci-1.test");
    builds.run(&servers[0], "replaced", "commands");

    // Back to one server.
    for server in &mut servers {
        remove(&new, &server.name);
        until("a removed server ends", || !server.is_running());
    }
    assert_eq!(members(&new, "votes"), ["ci-1.test"]);
    schedule_on(&new, "worker.test");
    builds.run(&new, "last", "commands");

    for name in &builds.names {
        succeeded(&new, name);
        assert_eq!(read(&builds.dir.join(name)), "ran\n", "{name}");
    }
    assert_eq!(new.ok("GET", "/credits/default", None), 100 - builds.names.len());
    // The finalizer is removed from an object that has a field of the first release.
    new.ok("DELETE", &format!("{BUILDS}/alone"), None);
    until("the build is gone", || new.request("GET", &format!("{BUILDS}/alone"), None).0 == 404);
}
