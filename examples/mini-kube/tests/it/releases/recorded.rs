//! What every archive holds: the objects of `objects.yaml`, their pods, and a token.

use crate::harness::{MiniKube, TestDir, succeeded};
use quorate_test_support::until;
use serde_json::Value;
use std::fs;
use std::process::Command;

const ARCHIVES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/it/releases");

pub(super) fn unpack(archive: &str, dir: &TestDir) {
    let mut tar = Command::new("tar");
    tar.args(["--no-same-owner", "-xzf", &format!("{ARCHIVES}/{archive}"), "-C"]).arg(dir.path());
    succeeded("tar", &tar.output().unwrap());
}

/// Checks that `now` has everything that `before` has. It may have more, such as new defaults.
fn assert_contains(now: &Value, before: &Value, path: &str) {
    match before {
        Value::Object(fields) => {
            // Services get other addresses if another cluster on this machine has taken their range.
            for (name, field) in fields.iter().filter(|(name, _)| !name.starts_with("clusterIP")) {
                assert_contains(&now[name], field, &format!("{path}.{name}"));
            }
        }
        Value::Array(items) => {
            assert_eq!(now.as_array().map(Vec::len), Some(items.len()), "{path}");
            for (at, item) in items.iter().enumerate() {
                assert_contains(&now[at], item, &format!("{path}[{at}]"));
            }
        }
        // It gains the authority of the main port.
        Value::String(bundle) if path.ends_with(".data.ca.crt") => {
            assert!(now.as_str().unwrap().starts_with(bundle), "{path}");
        }
        _ => assert_eq!(now, before, "{path}"),
    }
}

/// Checks that every recorded object is still there, with its uid and its content.
pub(super) fn assert_objects_are_kept(kube: &MiniKube) {
    let recorded = fs::read_to_string(kube.dir.join("objects.json")).unwrap();
    let now = kube.ok("get --filename - --output json", &recorded);
    let [now, recorded] = [now, recorded].map(|list| serde_json::from_str::<Value>(&list).unwrap());
    let objects = recorded["items"].as_array().unwrap();
    assert!(objects.len() > 15, "{recorded}");
    for (at, object) in objects.iter().enumerate() {
        let mut object = object.clone();
        object.as_object_mut().unwrap().remove("status");
        for changing in ["resourceVersion", "managedFields"] {
            object["metadata"].as_object_mut().unwrap().remove(changing);
        }
        let name = format!("{} {}", object["kind"], object["metadata"]["name"]);
        assert_contains(&now["items"][at], &object, &name);
    }
}

/// Waits until the pods that ran have been restarted, and are ready.
pub(super) fn until_restarted(kube: &MiniKube, nodes: usize) {
    let states = "get pods -n shop -l app -o jsonpath={range.items[*].status.containerStatuses[0]}\
                  {.restartCount}/{.ready},{end}";
    let is_back = |state: &&str| !state.starts_with("0/") && state.ends_with("/true");
    // Two of a Deployment, one of a StatefulSet, and one of a DaemonSet on each node.
    let running = 3 + nodes;
    until("all restart", || kube.ok(states, "").split(',').filter(is_back).count() == running);
}

/// Checks the log of the finished Job, the Secret in a pod, and the rights of the recorded token.
pub(super) fn assert_pods_and_token_work(kube: &MiniKube) {
    assert_eq!(kube.ok("logs -n shop job/once", ""), "done\n", "it has not run again");
    assert_eq!(kube.ok("exec -n shop deploy/web -- /usr/bin/printenv password", ""), "sesame\n");
    let token = fs::read_to_string(kube.dir.join("token")).unwrap();
    kube.ok(&format!("config set-credentials reader --token {token}"), "");
    kube.ok("get configmap settings -n shop --user reader", "");
    assert!(!kube.run("get secret keys -n shop --user reader", "").status.success());
}
