//! Upgrades three servers and a node from the previous release to this one, one at a time, while
//! clients write and a pod runs. Restores a backup that the previous release has taken.
//!
//! In an ordinary run, this program stands in for the previous release. `make upgrade` builds the real one.

use super::harness::{ok, succeeded, text};
use super::processes::{NAMES, Release, World};
use quorate_test_support::until;
use std::collections::BTreeSet;
use std::fs;
use std::process::Command;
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
const WRITES_PER_STEP: usize = 5;

fn older_release() -> Release {
    match std::env::var_os("QUORATE_OLDER") {
        Some(program) => Release { program: program.into() },
        None => Release::current(),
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
    fn run(&self, world: &World) -> Vec<String> {
        let mut names = Vec::new();
        for number in (0..).take_while(|_| !self.ended.load(Ordering::Relaxed)) {
            let name = format!("write-{number}");
            let line = format!("create configmap {name} --request-timeout=5s");
            if world.run(number % NAMES.len(), &line, "").status.success() {
                self.acknowledged.fetch_add(1, Ordering::Relaxed);
                names.push(name);
            }
        }
        names
    }

    fn wait_for_more(&self) {
        let enough = self.acknowledged.load(Ordering::Relaxed) + WRITES_PER_STEP;
        until("more writes", || self.acknowledged.load(Ordering::Relaxed) >= enough);
    }
}

/// Stops the writes, even if the test fails.
struct StopOnDrop<'w>(&'w Writes);

impl Drop for StopOnDrop<'_> {
    fn drop(&mut self) {
        self.0.ended.store(true, Ordering::Relaxed);
    }
}

#[test]
fn servers_and_a_node_are_upgraded_one_at_a_time_and_its_pod_runs_on() {
    let (older, newer) = (older_release(), Release::current());
    let Some(mut world) = World::of_servers(&older, 3, |_| String::new()) else { return };
    // The previous release must be able to go on with what this one has written.
    world.servers[0].switch_to(&newer);
    world.kubectl(0, "create service clusterip early --tcp=80", "");
    let address = "get service early -o jsonpath={.spec.clusterIP}";
    let allocated = world.kubectl(0, address, "");
    world.servers[0].switch_to(&older);
    assert_eq!(world.kubectl(0, address, ""), allocated);

    let at = world.root.path().display();
    let options = format!("--token-file {at}/a/join-token --images {at}/images");
    let mut node = world.agent_of(&older, "edge", &options);
    node.ready();
    world.kubectl(0, "apply -f -", KEEPER);
    world.kubectl(0, "wait pod/keeper --for=condition=Ready --timeout=60s", "");
    let run = world.kubectl(0, RUN, "");

    // The writer borrows the world meanwhile.
    let (writes, mut servers) = (Writes::default(), std::mem::take(&mut world.servers));
    let written = std::thread::scope(|scope| {
        let writer = scope.spawn(|| writes.run(&world));
        let stop = StopOnDrop(&writes);
        // A downgrade is possible until all servers have been upgraded.
        for (at, release) in [(0, &newer), (1, &newer), (1, &older), (1, &newer), (2, &newer)] {
            servers[at].switch_to(release);
            writes.wait_for_more();
        }
        drop(stop);
        writer.join().unwrap()
    });
    world.servers = servers;
    let found = world.kubectl(2, "get configmaps -o name", "");
    let found: BTreeSet<&str> = found.lines().collect();
    for name in written {
        assert!(
            found.contains(&*format!("configmap/{name}")),
            "{name} was acknowledged: {found:?}"
        );
    }

    // The node of the previous release goes on working for the new servers.
    world.kubectl(2, "apply -f -", &KEEPER.replace("keeper", "later"));
    world.kubectl(2, "wait pod/later --for=condition=Ready --timeout=60s", "");
    assert_eq!(world.kubectl(2, "exec later -- /bin/echo reached", ""), "reached\n");
    world.kubectl(2, "logs later", "");
    world.kubectl(2, "delete pod later", "");
    node.switch_to(&newer);
    let whoami = "auth whoami -o jsonpath={.status.userInfo.username}";
    until("the node has its certificate", || {
        text(&world.run_as_node("edge", whoami).stdout) == "system:node:edge"
    });
    until("exec works", || world.run(0, "exec keeper -- /bin/true", "").status.success());
    assert_eq!(world.kubectl(1, RUN, ""), run, "the pod has run on");
    world.kubectl(1, "delete pod keeper", "");
}

#[test]
fn a_backup_of_the_older_release_is_restored() {
    let older = older_release();
    let Some(mut world) = World::of_servers(&older, 1, |_| String::new()) else { return };
    world.kubectl(0, "create secret generic kept --from-literal=word=sesame", "");
    world.kubectl(0, "create service clusterip kept --tcp=80", "");
    let read = "get secret,service kept -o jsonpath={..uid}/{..data.word}/{..port}";
    let before = world.kubectl(0, read, "");
    assert!(before.contains("/c2VzYW1l/"), "{before}");

    let [backup, data] = ["backup", "a"].map(|name| world.root.path().join(name));
    let mut take = Command::new(&older.program);
    take.args(["store", "backup"]).arg(&backup).arg("--data-dir").arg(&data);
    succeeded("store backup", &take.output().unwrap());
    world.servers[0].kill();
    let kubeconfig = fs::read(data.join("kubeconfig")).unwrap();
    fs::remove_dir_all(&data).unwrap();

    let restore = format!("restore {} {}", backup.display(), world.servers[0].line);
    ok(&format!("{restore} --dry-run"));
    ok(&restore);
    world.servers[0].restart().ready();
    // The credentials from before still work.
    fs::write(data.join("kubeconfig"), kubeconfig).unwrap();
    assert_eq!(world.kubectl(0, read, ""), before);
    world.kubectl(0, "create configmap after", "");
}
