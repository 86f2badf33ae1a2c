//! `mini-kube dev --rootless`, as a user with nothing but user namespaces, and as one with `slirp4netns`.

use super::harness::{MiniKube, TestDir, succeeded, text};
use quorate_test_support::netns::run;
use quorate_test_support::{installed, until};
use std::net::TcpListener;
use std::process::Command;

/// Runs its arguments as `nobody`, with a `/dev/net/tun` that has the mode `$TUN`, and a name server on loopback.
const AS_NOBODY: &str = r#"
mount -t tmpfs none /dev/net; mknod -m "$TUN" /dev/net/tun c 10 200
echo nameserver 127.0.0.53 >resolv.conf; mount --bind resolv.conf /etc/resolv.conf
touch mini-kube; mount --bind "$0" mini-kube
chown nobody:nogroup .
exec setpriv --reuid nobody --regid nogroup --clear-groups ./mini-kube "$@"
"#;

const SERVER: &str = r#"
apiVersion: v1
kind: Pod
metadata: {name: NAME, labels: {app: NAME}}
spec:
  terminationGracePeriodSeconds: 1
  containers:
  - name: web
    image: file:///usr/bin/python3
    args:
    - -c
    - |
      import os, socket
      server = socket.create_server(("0.0.0.0", 8080))
      while True:
          with server.accept()[0] as client:
              try: client.send(f"{socket.gethostname()} {os.getpid()}".encode())
              except OSError: pass
    readinessProbe: {tcpSocket: {port: 8080}, periodSeconds: 1}
"#;

struct Machine {
    dir: TestDir,
    tun_mode: &'static str,
}

impl Machine {
    fn new(tun_mode: &'static str) -> Option<Self> {
        installed("python3")?;
        Some(Self { dir: TestDir::isolated()?, tun_mode })
    }

    fn command(&self, line: &str) -> Command {
        let mut command = Command::new("unshare");
        command.args(["--mount", "sh", "-ec", AS_NOBODY, env!("CARGO_BIN_EXE_mini-kube")]);
        command.args(line.split_whitespace()).arg("--data-dir").arg(self.dir.path().join("data"));
        command.current_dir(self.dir.path()).env("HOME", self.dir.path()).env("TUN", self.tun_mode);
        command
    }

    fn start(&self, options: &str) -> MiniKube {
        self.dir.spawn(&mut self.command(&format!("dev --port 0 --disable-oci {options}")))
    }

    fn refusal(&self, line: &str) -> String {
        text(&self.command(line).output().unwrap().stderr)
    }
}

impl Drop for Machine {
    fn drop(&mut self) {
        let removed = self.command("uninstall --delete-data").output().unwrap();
        if !std::thread::panicking() {
            assert!(succeeded("uninstall", &removed).contains("stopped"));
        }
    }
}

/// Starts a pod on port 8080, behind a Service on port 80.
fn serve(cluster: &MiniKube, name: &str) {
    cluster.ok("create -f -", &SERVER.replace("NAME", name));
    cluster.ok(&format!("expose pod {name} --port 80 --target-port 8080"), "");
    cluster.ok(&format!("wait --for condition=Ready --timeout 90s pod/{name}"), "");
}

/// The value of a Python expression in a pod; `None` if it fails.
fn evaluate(cluster: &MiniKube, pod: &str, expression: &str) -> Option<String> {
    let script = format!("from socket import *; print({expression})");
    let output = cluster.run(&format!("exec -i {pod} -- /usr/bin/python3"), &script);
    output.status.success().then(|| text(&output.stdout))
}

fn answer(cluster: &MiniKube, from: &str, service: &str) -> String {
    let call = format!("create_connection(('{service}', 80), 5).recv(99).decode()");
    until("the Service answers", || evaluate(cluster, from, &call))
}

#[test]
fn pods_listen_on_the_same_port_and_keep_their_network_when_the_node_is_killed() {
    let Some(machine) = Machine::new("600") else { return };
    let cluster = machine.start("--rootless");
    serve(&cluster, "a");
    serve(&cluster, "b");
    let first = answer(&cluster, "b", "a");
    assert!(first.starts_with("a ") && answer(&cluster, "a", "b").starts_with("b "));
    assert!(machine.refusal("dev --port 0").contains("is in use by another process"));

    drop(cluster);
    let cluster = machine.start("");
    serve(&cluster, "c");
    assert_eq!(answer(&cluster, "c", "a"), first, "the same process answers");
}

#[test]
fn pods_reach_the_outside_but_not_the_machines_loopback() {
    let Some(machine) = installed("slirp4netns").and_then(|_| Machine::new("666")) else { return };
    run("ip address add 192.0.2.1/32 dev lo");
    let _outside = TcpListener::bind("0.0.0.0:7000").unwrap();
    let resolver = std::net::UdpSocket::bind("127.0.0.53:53").unwrap();
    std::thread::spawn(move || {
        let mut query = [0; 512];
        while let Ok((_, client)) = resolver.recv_from(&mut query) {
            let end = 17 + query[12..].iter().position(|byte| *byte == 0).unwrap();
            let (header, record) = (
                b"\x81\x80\0\x01\0\x01\0\0\0\0",
                b"\xc0\x0c\0\x01\0\x01\0\0\0\x01\0\x04\xc0\0\x02\x01",
            );
            let answer = [&query[..2], header, &query[12..end], record].concat();
            resolver.send_to(&answer, client).unwrap();
        }
    });
    let reaches = |cluster: &MiniKube, host: &str| {
        let call = format!("create_connection((gethostbyname('{host}'), 7000), 5)");
        evaluate(cluster, "a", &call).is_some()
    };
    let cluster = machine.start("--rootless --tls");
    serve(&cluster, "a");
    until("the pod reaches the outside", || reaches(&cluster, "outside.example."));
    assert!(!reaches(&cluster, "10.0.2.2"));

    drop(cluster);
    let cluster = machine.start("");
    until("it does so again", || reaches(&cluster, "outside.example."));
}

#[test]
fn without_subordinate_ids_a_pod_runs_as_root_or_is_told_why_not() {
    let Some(machine) = Machine::new("600") else { return };
    let cluster = machine.start("--rootless");
    for (name, user) in [("root", 0), ("other", 1000)] {
        let pod = SERVER.replace("NAME", name);
        cluster.ok("create -f -", &format!("{pod}  securityContext: {{runAsUser: {user}}}"));
    }
    cluster.ok("wait --for condition=Ready --timeout 90s pod/root", "");
    let status = || cluster.ok("get pod other -o yaml", "");
    until("the status names the cause", || status().contains("/etc/subuid"));
}

#[test]
fn a_cluster_becomes_rootless_once_its_pods_have_stopped() {
    let Some(machine) = Machine::new("600") else { return };
    serve(&machine.start(""), "a");
    assert!(machine.refusal("dev --port 0 --rootless").contains("stop them first"));
    succeeded("stop-pods", &machine.command("stop-pods").output().unwrap());
    let cluster = machine.start("--rootless");
    serve(&cluster, "b");
    assert!(answer(&cluster, "b", "a").starts_with("a "));
}
