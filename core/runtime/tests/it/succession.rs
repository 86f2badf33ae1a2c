//! A restart ends its former lease only if the former process has provably ended.
//!
//! The leases last longer than any test waits, so none of them ends by itself.

use crate::loopback::Loopback;
use quorate_runtime::seams::unused_loopback;
use quorate_runtime::store::RangeRequest;
use quorate_runtime::{Instance, Placement, Policy, Secret, Serving};
use quorate_test_support::process::Process;
use quorate_test_support::{Need, eventually, require, until};
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;

const SHARDS: u32 = 8;
/// Makes a program process 1 of a new pid namespace, as in a container.
const CONTAINER: [&str; 4] = ["unshare", "-Urpf", "--mount-proc", "--kill-child"];
/// Its value is the directory through which a test and its child process signal to each other.
const SIGNALS: &str = "SUCCESSION_SIGNALS";

/// A voter in this process, which serves, and the settings of an instance in another process.
struct Rig {
    loopback: Loopback,
    secret: Secret,
    address: String,
    voter: Instance,
    shards: Placement<u32, ()>,
    _serving: Serving,
}

impl Rig {
    async fn start() -> Self {
        let loopback = Loopback::new(1);
        let secret = Secret::generate();
        let voter = loopback.builder(0).secret(secret.clone()).start().await.unwrap();
        let (shards, serving) = serve(&voter).await;
        shards.insert_all((0..SHARDS).map(|key| (key, ()))).await.unwrap();
        let address = unused_loopback(1).unwrap()[0].to_string();
        Self { loopback, secret, address, voter, shards, _serving: serving }
    }

    /// Returns once the child's instance has started.
    async fn spawn(&self, wrapper: &[&str], dir: &str) -> Process {
        let program = std::env::current_exe().unwrap();
        let words =
            [wrapper, &[program.to_str().unwrap(), "--exact", "succession::child"]].concat();
        let mut command = Command::new(words[0]);
        command.args(&words[1..]).stdout(Stdio::null()).env(SIGNALS, self.loopback.path(""));
        command.env("QUORATE_DATA_DIR", self.loopback.path(dir)).env("QUORATE_NAME", "child");
        command.env("QUORATE_ADDRESS", &self.address).env("QUORATE_SEEDS", self.voter.address());
        let child = Process::spawn(command.env("QUORATE_SECRET", self.secret.expose()));
        self.receive("started").await;
        child
    }

    /// Has the child call `Instance::kill`, and live on.
    async fn kill_instance(&self) {
        fs::write(self.loopback.path("kill"), "").unwrap();
        self.receive("killed").await;
    }

    /// Sends SIGKILL, and waits for the end of the program itself, which may be the wrapper's child.
    fn kill_process(&self, mut child: Process) {
        child.kill();
        let lock = self.loopback.path("child/lock");
        until("the lock is free", || File::open(&lock).unwrap().try_lock());
    }

    async fn receive(&self, signal: &str) {
        eventually(signal, async || fs::remove_file(self.loopback.path(signal))).await;
    }

    async fn leases_of_child(&self) -> u64 {
        let records = RangeRequest::prefix("/quorate/placement/cluster/instances/").count_only();
        self.voter.store().range(records).await.unwrap().count - 1
    }

    /// The child's half of the shards, once it has them in epochs above `after`, and the latest epoch.
    async fn shards_of_child(&self, after: u64) -> (Vec<u32>, u64) {
        eventually("the child has its shards", async || {
            let owners = (0..SHARDS).filter_map(|key| Some((key, self.shards.owner(&key).ok()?)));
            let own = owners.filter(|(_, owner)| owner.name() == "child" && owner.epoch() > after);
            let (keys, epochs): (Vec<u32>, Vec<u64>) =
                own.map(|(key, it)| (key, it.epoch())).unzip();
            (keys.len() == SHARDS as usize / 2).then_some((keys, epochs.into_iter().max()?))
        })
        .await
    }
}

async fn serve(instance: &Instance) -> (Placement<u32, ()>, Serving) {
    let shards = instance.placement("shards", Policy::new()).await.unwrap();
    let serving = shards.serve(|_| async { Ok(()) });
    (shards, serving)
}

fn has_containers() -> bool {
    let status = Command::new(CONTAINER[0]).args(&CONTAINER[1..]).arg("true").status();
    require(Need::Platform("user namespaces"), status.is_ok_and(|it| it.success())).is_some()
}

fn copy(from: &Path, to: &Path) {
    assert!(Command::new("cp").arg("-a").arg(from).arg(to).status().unwrap().success());
}

/// The program that the other tests start. By itself it does nothing.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn child() {
    let Some(signals) = std::env::var_os(SIGNALS).map(PathBuf::from) else { return };
    let builder = Instance::from_env().unwrap().machine(crate::notes::Notes);
    let instance = builder.may_vote(false).lease(Duration::from_secs(900)).start().await.unwrap();
    let _serving = serve(&instance).await;
    fs::write(signals.join("started"), "").unwrap();
    eventually("the order to kill", async || fs::remove_file(signals.join("kill"))).await;
    instance.kill().await;
    fs::write(signals.join("killed"), "").unwrap();
    eventually("the end of the test", async || !signals.exists()).await;
}

async fn restart_after_sigkill(wrapper: &[&str]) {
    let rig = Rig::start().await;
    let mut child = rig.spawn(wrapper, "child").await;
    let (before, mut epoch) = rig.shards_of_child(0).await;
    for _ in 0..2 {
        rig.kill_process(child);
        child = rig.spawn(wrapper, "child").await;
        assert_eq!(rig.leases_of_child().await, 1);
        let after;
        (after, epoch) = rig.shards_of_child(epoch).await;
        assert_eq!(after, before);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_killed_process_gets_its_items_back_without_waiting_for_its_lease() {
    restart_after_sigkill(&[]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn so_does_process_1_of_a_container() {
    if has_containers() {
        restart_after_sigkill(&CONTAINER).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_copy_of_the_directory_proves_nothing() {
    let rig = Rig::start().await;
    rig.kill_process(rig.spawn(&[], "child").await);
    copy(&rig.loopback.path("child"), &rig.loopback.path("copy"));
    let _child = rig.spawn(&[], "copy").await;
    assert_eq!(rig.leases_of_child().await, 2);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_lock_file_from_another_boot_proves_nothing() {
    let rig = Rig::start().await;
    rig.kill_process(rig.spawn(&[], "child").await);
    let boot = fs::read_to_string("/proc/sys/kernel/random/boot_id").unwrap();
    let lock = rig.loopback.path("child/lock");
    fs::write(&lock, fs::read_to_string(&lock).unwrap().replace(boot.trim(), "another")).unwrap();
    let _child = rig.spawn(&[], "child").await;
    assert_eq!(rig.leases_of_child().await, 2);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_killed_instance_proves_nothing_while_its_process_lives() {
    let rig = Rig::start().await;
    let lock = rig.loopback.path("child/lock");
    let _first = rig.spawn(&[], "child").await;
    rig.kill_instance().await;
    let _second = rig.spawn(&[], "child").await;
    assert_eq!(rig.leases_of_child().await, 2);

    let backup = fs::read(&lock).unwrap();
    rig.kill_instance().await;
    fs::write(&lock, backup).unwrap();
    let _third = rig.spawn(&[], "child").await;
    assert_eq!(rig.leases_of_child().await, 3, "not even with its lock file from a backup");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_process_that_is_merely_invisible_has_not_ended() {
    if !has_containers() {
        return;
    }
    let rig = Rig::start().await;
    let _outside = rig.spawn(&[], "child").await;
    rig.kill_instance().await;
    let _inside = rig.spawn(&CONTAINER, "child").await;
    assert_eq!(rig.leases_of_child().await, 2);
}
