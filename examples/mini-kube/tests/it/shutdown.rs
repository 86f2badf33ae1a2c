//! What the program and the init system tell each other. `make vm-test` checks the rest with systemd.

use super::harness::TestDir;
use std::os::unix::net::UnixDatagram;
use std::path::Path;

/// A pod that is ready once it handles SIGTERM, and then notes its end after a delay.
fn pod(dir: &Path, name: &str, delay: u8, more: &str) -> String {
    let dir = dir.display();
    let script = format!(
        "trap 'sleep {delay}; echo {name} >>{dir}/order; exit' TERM; : >{dir}/{name}; sleep 1000 & wait"
    );
    format!(
        "---\n{{apiVersion: v1, kind: Pod, metadata: {{name: {name}}}, spec: {{containers: [{{name: main, \
         image: 'file:///bin/sh', args: [-c, {script:?}], \
         readinessProbe: {{exec: {{command: [/bin/cat, {dir}/{name}]}}, periodSeconds: 1}}}}], {more}}}}}\n"
    )
}

#[test]
fn a_cluster_says_when_it_is_ready_and_stops_its_pods_in_order_at_sigpwr() {
    let Some(root) = TestDir::new() else { return };
    let (dir, socket) = (root.path(), root.path().join("notify"));
    let systemd = UnixDatagram::bind(&socket).unwrap();
    let cluster = root.spawn(root.dev_command("").env("NOTIFY_SOCKET", &socket));
    let mut state = [0; 7];
    systemd.set_nonblocking(true).unwrap();
    systemd.recv(&mut state).unwrap();
    assert_eq!(&state, b"READY=1");

    // The ordinary pod is slow to stop, so the critical one would come first if the node did not wait.
    let critical = pod(dir, "critical", 0, "priorityClassName: system-node-critical");
    cluster.ok("create -f -", &(pod(dir, "ordinary", 1, "") + &critical));
    cluster.ok("wait --for=condition=Ready pod --all --timeout=120s", "");
    cluster.stop_with(rustix::process::Signal::POWER);
    assert_eq!(std::fs::read_to_string(dir.join("order")).unwrap(), "ordinary\ncritical\n");
}
