//! Upgrades three servers and a node from the first release to this one, one at a time, while
//! clients write and a pod runs.
//!
//! In an ordinary run, the first release is simulated by this program, restricted to the formats
//! that the first release can read. `make upgrade FROM=c816afe` builds the real one.

#![allow(clippy::unwrap_used, reason = "a test that cannot go on has failed")]
#![allow(clippy::print_stdout, reason = "says what it skips")]

#[allow(dead_code, reason = "the tests in `it` use the rest")]
#[path = "it/harness.rs"]
mod harness;
#[allow(dead_code, reason = "the tests in `it` use the rest")]
#[path = "it/processes.rs"]
mod processes;

use harness::{client, find, finish, image, own_network, succeeded, text};
use processes::{NAMES, pause, processes};
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{BufRead, BufReader};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Output, Stdio};
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

const KEEPER: &str = r#"
apiVersion: v1
kind: Pod
metadata: {name: keeper}
spec:
  terminationGracePeriodSeconds: 0
  containers:
    - {name: main, image: sh, args: ["-c", "exec sleep 100000"]}
"#;

/// This output changes if the pod or its container is restarted.
const RUN: &str = "get pod keeper -o jsonpath={.metadata.uid}/{.status.containerStatuses[0].restartCount}/\
                   {.status.containerStatuses[0].state.running.startedAt}";

/// Number of writes that must be acknowledged between two steps.
const SOME: usize = 5;

/// A build of mini-kube.
struct Release {
    program: PathBuf,
    /// Whether to restrict the program to the formats of the first release.
    held: bool,
}

impl Release {
    fn newer() -> Self {
        Self { program: env!("CARGO_BIN_EXE_mini-kube").into(), held: false }
    }

    fn older() -> Self {
        match std::env::var_os("QUORATE_OLDER") {
            Some(program) => Self { program: program.into(), held: false },
            None => Self { held: true, ..Self::newer() },
        }
    }
}

/// A server or a node. It is killed when this value is dropped.
struct Program {
    words: Vec<String>,
    log: PathBuf,
    process: Child,
}

impl Drop for Program {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

impl Program {
    fn start(release: &Release, line: &str, log: PathBuf) -> Self {
        let words: Vec<String> = line.split_whitespace().map(str::to_owned).collect();
        let process = spawn(release, &words, &log);
        Self { words, log, process }
    }

    /// Waits until the program reports that it is running.
    fn ready(&mut self) {
        let lines = BufReader::new(self.process.stdout.take().unwrap()).lines();
        let ready = lines.map_while(Result::ok).any(|line| line.starts_with("mini-kube "));
        assert!(ready, "{:?} has ended: {}", self.words, fs::read_to_string(&self.log).unwrap());
    }

    /// Stops the program in order, and restarts it as another release with the same options.
    fn exchange(&mut self, release: &Release) {
        let id = self.process.id().to_string();
        assert!(Command::new("kill").args(["-TERM", &id]).status().unwrap().success());
        let _ = self.process.wait();
        self.process = spawn(release, &self.words, &self.log);
        self.ready();
    }
}

fn spawn(release: &Release, words: &[String], log: &Path) -> Child {
    let log = File::options().create(true).append(true).open(log).unwrap();
    let mut command = Command::new(&release.program);
    command.args(words).env("RUST_LOG", "info,openraft=warn").stdout(Stdio::piped()).stderr(log);
    if release.held {
        command.env("QUORATE_CLUSTER_VERSION", "3");
    }
    command.spawn().unwrap()
}

/// The directory for the files of all programs. Pods outlive them, so everything that is left is
/// killed when this value is dropped.
struct Place(tempfile::TempDir);

impl Drop for Place {
    fn drop(&mut self) {
        for id in processes(self.0.path()) {
            let _ = Command::new("kill").args(["-KILL", &id]).status();
        }
    }
}

impl Place {
    fn path(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }

    /// Starts the servers and returns their URLs.
    fn servers(&self, release: &Release) -> (Vec<Program>, String) {
        let addresses = quorate_seams::unused_loopback(2 * NAMES.len()).unwrap();
        let (peers, doors) = addresses.split_at(NAMES.len());
        let peers = NAMES.iter().zip(peers).map(|(name, at)| format!("{name}={at}"));
        let peers = peers.collect::<Vec<_>>().join(",");
        let server = |(name, door): (&&str, &SocketAddr)| {
            let dir = self.path(name);
            let line = format!(
                "server --data-dir {} --name {name} --listen {door} --peers {peers}",
                dir.display()
            );
            Program::start(release, &line, self.path(&format!("server-{name}.log")))
        };
        let mut servers: Vec<Program> = NAMES.iter().zip(doors).map(server).collect();
        servers.iter_mut().for_each(Program::ready);
        let urls: Vec<String> = doors.iter().map(|door| format!("https://{door}")).collect();
        (servers, urls.join(","))
    }

    /// Starts a node that knows these servers.
    fn node(&self, release: &Release, urls: &str) -> Program {
        image(self.0.path(), "sh", Path::new("/bin/sh"));
        let [token, dir, images] = ["a/join-token", "edge", "images"].map(|name| self.path(name));
        let line = format!(
            "agent --server {urls} --token-file {} --name edge --data-dir {} --images {}",
            token.display(),
            dir.display(),
            images.display()
        );
        let mut node = Program::start(release, &line, self.path("edge.log"));
        node.ready();
        node
    }

    /// Runs kubectl against one of the servers.
    fn run(&self, server: usize, line: &str, input: &str) -> Output {
        let kubeconfig = self.path(NAMES[server]).join("kubeconfig");
        let mut kubectl = client(Path::new("kubectl"), &kubeconfig, &self.path("home"));
        finish(kubectl.args(line.split_whitespace()), input.as_bytes())
    }

    /// The output of a kubectl command, which has to succeed.
    fn ok(&self, server: usize, line: &str, input: &str) -> String {
        succeeded(&format!("kubectl {line}"), &self.run(server, line, input))
    }

    /// The user name in the node's own certificate; empty if it has none.
    fn user_of_node(&self) -> String {
        let config = fs::read_to_string(self.path("a/kubeconfig")).unwrap();
        let mut config: Value = serde_json::from_str(&config).unwrap();
        let file = self.path("edge/node.pem");
        config["users"][0]["user"] = json!({ "client-certificate": file, "client-key": file });
        let kubeconfig = self.path("edge.kubeconfig");
        fs::write(&kubeconfig, config.to_string()).unwrap();
        let mut kubectl = client(Path::new("kubectl"), &kubeconfig, &self.path("home"));
        let words = ["auth", "whoami", "-o", "jsonpath={.status.userInfo.username}"];
        text(&finish(kubectl.args(words), b"").stdout)
    }
}

/// The state of clients that write to all servers.
#[derive(Default)]
struct Writes {
    acknowledged: AtomicUsize,
    ended: AtomicBool,
}

impl Writes {
    /// Creates ConfigMaps until it is stopped. Returns the names of those that were acknowledged.
    fn run(&self, place: &Place) -> Vec<String> {
        let mut names = Vec::new();
        for number in (0..).take_while(|_| !self.ended.load(Ordering::Relaxed)) {
            let name = format!("write-{number}");
            let line = format!("create configmap {name} --request-timeout=5s");
            if place.run(number % NAMES.len(), &line, "").status.success() {
                self.acknowledged.fetch_add(1, Ordering::Relaxed);
                names.push(name);
            }
        }
        names
    }

    fn go_on(&self) {
        let enough = self.acknowledged.load(Ordering::Relaxed) + SOME;
        while self.acknowledged.load(Ordering::Relaxed) < enough {
            pause();
        }
    }
}

/// Stops the writes, even if the test fails.
struct Until<'w>(&'w Writes);

impl Drop for Until<'_> {
    fn drop(&mut self) {
        self.0.ended.store(true, Ordering::Relaxed);
    }
}

#[test]
fn servers_and_a_node_are_upgraded_one_at_a_time_and_its_pod_runs_on() {
    if find("kubectl").is_none() {
        return;
    }
    own_network();
    let (older, newer) = (Release::older(), Release::newer());
    let place = Place(tempfile::tempdir().unwrap());
    let (mut servers, urls) = place.servers(&older);
    // Servers with sufficient privileges would give pods private addresses, with which the older
    // release does not start.
    servers[0].exchange(&newer);
    place.ok(0, "create service clusterip early --tcp=80", "");
    let address = place.ok(0, "get service early -o jsonpath={.spec.clusterIP}", "");
    assert!(address.starts_with("127."), "{address}");
    servers[0].exchange(&older);

    let mut node = place.node(&older, &urls);
    place.ok(0, "apply -f -", KEEPER);
    place.ok(0, "wait pod/keeper --for=condition=Ready --timeout=60s", "");
    let run = place.ok(0, RUN, "");

    let writes = Writes::default();
    let written = std::thread::scope(|scope| {
        let writer = scope.spawn(|| writes.run(&place));
        let until = Until(&writes);
        // A downgrade is possible until all servers have been upgraded.
        for (at, release) in [(0, &newer), (1, &newer), (1, &older), (1, &newer), (2, &newer)] {
            servers[at].exchange(release);
            writes.go_on();
        }
        drop(until);
        writer.join().unwrap()
    });
    let found = place.ok(2, "get configmaps -o name", "");
    let found: BTreeSet<&str> = found.lines().collect();
    for name in written {
        assert!(
            found.contains(&*format!("configmap/{name}")),
            "{name} was acknowledged: {found:?}"
        );
    }

    // The node has joined with the token that all nodes shared. It goes on working for the new
    // servers, and gets its own certificate as soon as it is upgraded.
    assert!(older.held || !place.path("edge/node.pem").exists());
    place.ok(2, "apply -f -", &KEEPER.replace("keeper", "later"));
    place.ok(2, "wait pod/later --for=condition=Ready --timeout=60s", "");
    assert_eq!(place.ok(2, "exec later -- /bin/echo reached", ""), "reached\n");
    place.ok(2, "logs later", "");
    place.ok(2, "delete pod later", "");
    node.exchange(&newer);
    while place.user_of_node() != "system:node:edge" {
        pause();
    }
    while !place.run(0, "exec keeper -- /bin/true", "").status.success() {
        pause();
    }
    assert_eq!(place.ok(1, RUN, ""), run, "the pod has run on");
    place.ok(1, "delete pod keeper", "");
}
