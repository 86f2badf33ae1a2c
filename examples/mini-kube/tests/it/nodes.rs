//! Nodes join with a token, in exchange for which they get a certificate. A node that cannot join
//! reports why.

use super::harness::{failed, ok, succeeded};
use super::processes::World;
use super::revocation::KEEPER;
use quorate_test_support::process::processes;
use quorate_test_support::until;
use serde_json::json;
use std::os::unix::fs::PermissionsExt;
use std::process::Output;

/// Runs `mini-kube token` for the first server's cluster.
fn token(world: &World, line: &str) -> String {
    ok(&format!("token {line} --data-dir {}", world.root.path().join("a").display()))
}

/// Checks that a user can neither read Secrets nor get the token of a service account.
fn assert_powerless(run: impl Fn(&str) -> Output) {
    for line in ["get secrets -A", "create token default"] {
        failed(&run(line), "orbidden");
    }
}

#[test]
fn a_join_token_bootstraps_the_certificate_of_one_node() {
    let Some(mut world) = World::start(1, 1) else { return };
    let joined = token(&world, "create --description demo");
    let mut edge = world.agent("edge", joined.trim());
    edge.ready();
    world.kubectl(0, "wait node --all --for=condition=Ready --timeout=60s", "");
    for node in ["edge", "node-a"] {
        let known = world.run_as_node(node, "auth whoami -o jsonpath={.status.userInfo.username}");
        assert_eq!(succeeded("whoami", &known), format!("system:node:{node}"));
        assert!(world.run_as_node(node, &format!("get node {node}")).status.success());
        assert_powerless(|line| world.run_as_node(node, line));
    }
    let file = world.root.path().join("a/join-token");
    let shared = std::fs::read_to_string(&file).unwrap();
    for join_token in [&joined, &shared] {
        let (secret, _) = join_token.split_once('.').unwrap();
        assert_powerless(|line| {
            world.root.run_as("a/kubeconfig", json!({ "token": secret }), line)
        });
    }
    for path in ["edge", "edge/node.pem"] {
        let mode = world.root.path().join(path).metadata().unwrap().permissions().mode();
        assert_eq!(mode & 0o077, 0, "others can read {path}: {mode:o}");
    }

    let listed = token(&world, "list");
    let line = listed.lines().find(|line| line.ends_with("demo")).unwrap();
    assert!(line.contains("edge"), "{line}");
    world.agent("other", joined.trim()).fails("is for node");
    let id = line.split_whitespace().next().unwrap();
    token(&world, &format!("delete {id}"));
    assert!(!token(&world, "list").contains("demo"));

    // A server replaces its shared token when it restarts after a deletion. The node that has
    // joined with the old one stays.
    token(&world, &format!("delete {}", &shared[..6]));
    world.servers[0].kill();
    world.servers[0].restart().ready();
    assert_ne!(std::fs::read_to_string(&file).unwrap(), shared);
    let known = world.run_as_node("node-a", "get node node-a");
    succeeded("get node", &known);
}

#[test]
fn an_agent_that_cannot_join_says_why_and_keeps_trying() {
    let Some(mut world) = World::start(1, 0) else { return };
    let file = std::fs::read_to_string(world.root.path().join("a/join-token")).unwrap();
    let (secret, _) = file.split_once('.').unwrap();
    let astray = world.agent("astray", &format!("{secret}.{}", "0".repeat(64)));
    until("it says why", || astray.log().contains("another authority"));
    world.servers[0].kill();
    let alone = world.agent("alone", file.trim());
    until("it says why", || alone.log().contains("no server accepts this node"));
}

#[test]
fn a_node_moves_to_another_directory_only_once_its_pods_are_stopped() {
    let Some(world) = World::start(1, 0) else { return };
    let (root, mark) = (world.root.path().display(), world.root.path().join("keeper-mark"));
    let token = std::fs::read_to_string(format!("{root}/a/join-token")).unwrap();
    let agent = |dir| world.agent(dir, &format!("{token} --name edge --images {root}/images"));
    let mut first = agent("former");
    first.ready();
    world.kubectl(0, "apply -f -", &KEEPER.replace("MARK", mark.to_str().unwrap()));
    world.kubectl(0, "wait pod/keeper --for=condition=Ready --timeout=60s", "");
    first.kill();
    world.kubectl(0, "delete node edge", "");

    let (mut second, remedy) = (agent("new"), format!("stop-pods --data-dir {root}/former"));
    second.fails(&remedy);
    ok(&remedy);
    assert!(processes(&mark).is_empty());
    second.restart().ready();
}

#[test]
fn the_directory_of_a_node_is_refused_under_another_name() {
    let Some(world) = World::start(1, 0) else { return };
    let token = std::fs::read_to_string(world.root.path().join("a/join-token")).unwrap();
    let agent = |name| world.agent("node", &format!("{token} --name {name}"));
    let mut first = agent("edge");
    first.ready();
    first.kill();

    agent("other").fails("belongs to the node edge");
    first.restart().ready();
}
