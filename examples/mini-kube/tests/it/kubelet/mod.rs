//! What plugins, scrapers and other controllers expect of a node. Each script starts its own cluster.

use super::harness::{client, finish, image, succeeded};
use quorate_test_support::netns::own_network;
use quorate_test_support::{Need, installed, require};
use std::path::Path;
use std::process::Command;

fn run(script: &str) {
    let python = std::env::var("PYTHON").unwrap_or_else(|_| "python3".to_owned());
    let known = Command::new(&python).args(["-c", "import grpc"]).output();
    let known = known.is_ok_and(|output| output.status.success());
    let Some(()) = require(Need::Peer("PYTHON with the package grpcio"), known) else { return };
    let Some(unshare) = installed("kubectl").and(installed("unshare")) else { return };
    let Some(()) = require(Need::Privilege("a network namespace"), own_network()) else { return };
    let temporary = tempfile::tempdir().unwrap();
    let dir = temporary.path();
    image(dir, "sh", Path::new("/bin/sh"));
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/it/kubelet").join(script);
    let mut command = client(&unshare, &dir.join("dev/kubeconfig"), dir);
    // A driver's mounts end with the script, even if it fails.
    command.arg("--mount").arg(python).arg("-B").arg(path).current_dir(dir);
    succeeded(script, &finish(command.env("PROGRAM", env!("CARGO_BIN_EXE_mini-kube")), b""));
}

#[test]
fn a_csi_driver_is_called_in_order_and_holds_up_only_its_own_pod() {
    run("csi_driver.py");
}

#[test]
fn pods_keep_the_devices_of_a_plugin_across_a_restart() {
    run("device_plugin.py");
}

#[test]
fn a_joined_agent_guards_its_port_and_reports_its_conditions() {
    run("joined_agent.py");
}

#[test]
fn the_status_of_a_load_balancer_can_be_left_to_another_controller() {
    run("load_balancer.py");
}
