//! Access ends on all servers: for a revoked certificate, and for a deleted node.

use super::harness::{failed, mini_kube, ok, succeeded};
use super::processes::World;
use quorate_test_support::process::processes;
use quorate_test_support::until;
use std::fs;

/// Its process is found by the path that replaces `MARK`.
pub(crate) const KEEPER: &str = r#"
apiVersion: v1
kind: Pod
metadata: {name: keeper}
spec:
  terminationGracePeriodSeconds: 0
  containers:
    - {name: main, image: sh, args: ["-c", "while sleep 1; do : MARK; done"]}
"#;

#[test]
fn a_revoked_kubeconfig_is_refused_by_all_servers() {
    let Some(world) = World::start(3, 0) else { return };
    let at = world.root.path().display();
    let revoke =
        |by: &str| mini_kube(&format!("certificate revoke {at}/b/kubeconfig --data-dir {at}/{by}"));
    failed(&revoke("b"), "with which this request is made");
    succeeded("certificate revoke", &revoke("a"));
    assert!(ok(&format!("certificate list-revoked --data-dir {at}/c")).contains("system:admin"));
    until("it is refused", || !world.run(1, "get namespace default", "").status.success());
    world.kubectl(0, "get namespace default", "");
}

#[test]
fn a_deleted_node_loses_its_access_and_stops_its_pods_until_it_has_a_new_token() {
    let Some(world) = World::start(1, 0) else { return };
    let root = world.root.path();
    let agent = || {
        let token = ok(&format!("token create --data-dir {}/a", root.display()));
        let options = format!("{} --images {}/images", token.trim(), root.display());
        let mut agent = world.agent("edge", &options);
        agent.ready();
        agent
    };
    let (mut first, mark) = (agent(), root.join("keeper-mark"));
    world.kubectl(0, "apply -f -", &KEEPER.replace("MARK", mark.to_str().unwrap()));
    world.kubectl(0, "wait pod/keeper --for=condition=Ready --timeout=60s", "");
    assert!(!processes(&mark).is_empty());
    fs::create_dir(root.join("stolen")).unwrap();
    fs::copy(root.join("edge/node.pem"), root.join("stolen/node.pem")).unwrap();
    let has_access = |node: &str| world.run_as_node(node, "get services").status.success();
    assert!(has_access("stolen"));

    world.kubectl(0, "delete node edge", "");
    assert!(!has_access("stolen"));
    until("its pod is stopped", || processes(&mark).is_empty());
    assert!(first.log().contains("the node was deleted"), "{}", first.log());
    first.kill();
    let _second = agent();
    until("it joins again", || world.run(0, "get node edge", "").status.success());
    assert!(has_access("edge") && !has_access("stolen"));
}
