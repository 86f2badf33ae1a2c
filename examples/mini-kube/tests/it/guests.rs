//! WebAssembly pods in workers, on an agent that reaches the store only through the API.

use super::harness::{Form, MiniKube, TestDir, http_get};
use quorate_test_support::{Need, require, until};
use serde_json::json;
use std::path::{Path, PathBuf};
use std::process::Command;

/// Starts `shop.c` as a pod. Returns its address.
fn start(kube: &MiniKube, namespace: &str, name: &str, guest: &Path) -> String {
    let image = format!("file://{}", guest.display());
    let container = json!({ "name": "main", "image": image, "ports": [{ "containerPort": 8080 }] });
    let spec = json!({ "runtimeClassName": "wasm", "containers": [container] });
    let pod =
        json!({ "apiVersion": "v1", "kind": "Pod", "metadata": { "name": name }, "spec": spec });
    kube.ok(&format!("-n {namespace} apply -f -"), &pod.to_string());
    kube.ok(&format!("-n {namespace} wait pod/{name} --for condition=Ready --timeout 120s"), "");
    kube.ok(&format!("-n {namespace} get pod {name} -o jsonpath={{.status.podIP}}"), "")
}

#[track_caller]
fn assert_answers(pod: &str, path: &str, expected: &str) {
    let answer = http_get((pod, 8080), path).unwrap();
    assert!(answer.contains(expected), "{path}: {answer}");
}

/// Requires `shop.c` as a component in this directory.
fn build_shop(dir: &TestDir) -> Option<PathBuf> {
    let guest = dir.path().join("shop.wasm");
    let build = concat!(env!("CARGO_MANIFEST_DIR"), "/../../executors/wasm/tests/guests/build");
    let built = Command::new(build).arg("shop.c").arg(&guest).status().unwrap();
    require(Need::Peer("a compiler for shop.c"), built.success())?;
    Some(guest)
}

#[test]
fn an_agent_with_fixed_pod_addresses_keeps_guests_from_other_nodes() {
    let Some(dir) = TestDir::isolated() else { return };
    let Some(guest) = build_shop(&dir) else { return };
    let kube = dir.form(Form::Agent, "--pod-addresses 127.88.1.0/24 --wasm-egress 198.51.100.0/24");
    let status = json!({ "addresses": [{ "type": "InternalIP", "address": "198.51.100.7" }] });
    let far = json!({ "apiVersion": "v1", "kind": "Node", "metadata": { "name": "far" }, "status": status });
    kube.ok("create -f -", &far.to_string());
    let pod = start(&kube, "default", "one", &guest);

    // The test's network has no route to this range, so a connection that is allowed fails.
    for (target, expected) in [("198.51.100.8", "failed"), ("198.51.100.7", "denied")] {
        until(&format!("{target}: {expected}"), || {
            let answer = http_get((pod.as_str(), 8080), &format!("/g/{target}:80"));
            answer.is_ok_and(|answer| answer.contains(expected))
        });
    }
}

#[test]
fn the_default_egress_keeps_guests_from_the_gateways_of_other_nodes() {
    let Some(dir) = TestDir::isolated() else { return };
    let Some(guest) = build_shop(&dir) else { return };
    let kube = dir.form(Form::Agent, "--pod-addresses 127.88.1.0/24");
    let spec = json!({ "podCIDR": "127.88.2.0/24" });
    let far =
        json!({ "apiVersion": "v1", "kind": "Node", "metadata": { "name": "far" }, "spec": spec });
    kube.ok("create -f -", &far.to_string());
    let pod = start(&kube, "default", "one", &guest);

    // Nothing listens at either address, so a connection that is allowed fails.
    for (target, expected) in [("127.88.2.2", "failed"), ("127.88.2.1", "denied")] {
        until(&format!("{target}: {expected}"), || {
            let answer = http_get((pod.as_str(), 8080), &format!("/g/{target}:80"));
            answer.is_ok_and(|answer| answer.contains(expected))
        });
    }
}

#[test]
fn a_guest_has_its_pods_network_and_the_buckets_of_its_namespace() {
    let Some(dir) = TestDir::isolated() else { return };
    let Some(guest) = build_shop(&dir) else { return };
    let kube = dir.form(Form::Agent, "--wasm-egress 10.0.0.0/8");
    kube.ok("create namespace other", "");
    let one = start(&kube, "default", "one", &guest);
    let two = start(&kube, "default", "two", &guest);
    let foreign = start(&kube, "other", "one", &guest);

    assert_answers(&one, "/g/localhost:8080", "reached");
    assert_answers(&one, &format!("/g/{two}:8080"), "reached");
    let (subnet, _) = one.rsplit_once('.').unwrap();
    assert_answers(&one, &format!("/g/{subnet}.1:8080"), "denied");
    until("an event names the setting", || kube.ok("get events", "").contains("--wasm-egress"));

    assert_answers(&one, "/i/visits", "count 1");
    assert_answers(&two, "/i/visits", "count 2");
    assert_answers(&foreign, "/i/visits", "count 1");
    kube.ok("label namespace other quorate.dev/keyvalue-quota=100", "");
    assert_answers(&foreign, "/i/more", "the quota of 100 bytes is used up");
}
