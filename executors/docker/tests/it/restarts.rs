//! Stops and kills an engine under running containers, with live-restore enabled: no container is
//! restarted, and exits in the meantime are reported correctly. The test starts its own engine.
//!
//! `QUORATE_ENGINE_RESTARTS=50` for many restarts.

use crate::agent::{Machine, NODE};
use crate::bench::Bench;
use quorate_agent::StopMode;
use quorate_executor::Executor;
use quorate_kinds::PodStatus;
use quorate_seams::Seams;
use quorate_test_support::{Need, eventually, netns, require};
use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};
use std::io;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::Duration;

/// Containers that run during all restarts.
const LASTING: [&str; 3] = ["lasting-0", "lasting-1", "lasting-2"];
/// How often to check whether the engine listens, every 20 ms.
const MAX_POLLS: u32 = 3000;

/// An engine with its own containerd, images and containers, and without a network.
struct Engine {
    dir: PathBuf,
    containerd: Child,
    process: Child,
}

impl Drop for Engine {
    fn drop(&mut self) {
        end(&mut self.process, Signal::TERM);
        end(&mut self.containerd, Signal::TERM);
        // An engine that was killed leaves its mounts behind.
        let mounts = std::fs::read_to_string("/proc/mounts").unwrap_or_default();
        let places = mounts.lines().filter_map(|line| line.split(' ').nth(1));
        for place in places.filter(|place| Path::new(place).starts_with(&self.dir)) {
            let _ = Command::new("umount").args(["--lazy", place]).status();
        }
    }
}

impl Engine {
    async fn start(dir: &Path) -> io::Result<Self> {
        // With `--bridge=none`, an engine deletes the bridge `docker0` of its network namespace.
        if !netns::own_network() {
            return Err(io::Error::other("cannot create a network namespace"));
        }
        std::fs::create_dir_all(dir)?;
        let path = |name: &str| dir.join(name).display().to_string();
        let containers = format!(
            "version = 2\nroot = {:?}\nstate = {:?}\n[grpc]\naddress = {:?}\n",
            path("containerd/root"),
            path("containerd/state"),
            path("containerd.sock")
        );
        std::fs::write(dir.join("containerd.toml"), containers)?;
        // Of this machine's settings, copy only the storage driver: containers may not work without
        // it.
        let settings = std::fs::read("/etc/docker/daemon.json").unwrap_or_default();
        let settings: Value = serde_json::from_slice(&settings).unwrap_or_default();
        let own = settings.get("storage-driver").map(|driver| json!({ "storage-driver": driver }));
        std::fs::write(dir.join("docker.json"), own.unwrap_or(json!({})).to_string())?;
        let containerd = spawn(dir, "containerd", &["--config", &path("containerd.toml")])?;
        let process = Self::spawn(dir)?;
        let mut engine = Self { dir: dir.to_owned(), containerd, process };
        engine.answers().await?;
        Ok(engine)
    }

    fn spawn(dir: &Path) -> io::Result<Child> {
        let path = |name: &str| dir.join(name).display().to_string();
        let (data, run, pid) = (path("data"), path("run"), path("pid"));
        let host = format!("unix://{}", path("docker.sock"));
        let (containerd, settings) = (path("containerd.sock"), path("docker.json"));
        let places = ["--data-root", &data, "--exec-root", &run, "--pidfile", &pid];
        let others = ["--host", &host, "--containerd", &containerd, "--config-file", &settings];
        let options = ["--live-restore", "--bridge=none", "--iptables=false", "--ip-forward=false"];
        spawn(dir, "dockerd", &[&places[..], &others, &options].concat())
    }

    fn socket(&self) -> PathBuf {
        self.dir.join("docker.sock")
    }

    /// Waits until it listens. Fails with its output if it exits instead.
    async fn answers(&mut self) -> io::Result<()> {
        for _ in 0..MAX_POLLS {
            if std::os::unix::net::UnixStream::connect(self.socket()).is_ok() {
                return Ok(());
            }
            if self.process.try_wait().is_ok_and(|ended| ended.is_some()) {
                break;
            }
            Seams::system().clock.sleep(Duration::from_millis(20)).await;
        }
        let log = std::fs::read_to_string(self.dir.join("dockerd.log")).unwrap_or_default();
        let last = log.lines().last().unwrap_or("it says nothing");
        Err(io::Error::other(format!("dockerd does not run: {last}")))
    }

    async fn restart(&mut self) {
        // A killed engine leaves its PID file, and the PID may meanwhile belong to another process.
        let _ = std::fs::remove_file(self.dir.join("pid"));
        self.process = Self::spawn(&self.dir).unwrap();
        self.answers().await.unwrap();
    }
}

fn spawn(dir: &Path, program: &str, arguments: &[&str]) -> io::Result<Child> {
    let log = dir.join(format!("{program}.log"));
    let log = std::fs::File::options().create(true).append(true).open(log);
    Command::new(program)
        .args(arguments)
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .stderr(log?)
        .spawn()
        .map_err(|error| io::Error::other(format!("{program} does not start: {error}")))
}

fn end(process: &mut Child, signal: Signal) {
    // If the process has already exited, this fails, and the wait shows it.
    let _ = kill_process(Pid::from_child(process), signal);
    let _ = process.wait();
}

/// Whether a process has this argument.
fn runs(word: &str) -> bool {
    let processes = std::fs::read_dir("/proc").unwrap().filter_map(Result::ok);
    let mut lines = processes.filter_map(|entry| std::fs::read(entry.path().join("cmdline")).ok());
    lines.any(|line| line.split(|byte| *byte == 0).any(|found| found == word.as_bytes()))
}

impl Machine {
    /// Creates a pod that runs once.
    async fn once(&self, name: &str, steps: &[&str]) {
        let spec = json!({
            "nodeName": NODE, "runtimeClassName": "docker", "restartPolicy": "Never",
            "terminationGracePeriodSeconds": 1,
            "containers": [{
                "name": "main", "image": self.bench.image, "args": steps,
                "volumeMounts": [{"name": "scratch", "mountPath": "/scratch"}],
            }],
            "volumes": [{"name": "scratch", "emptyDir": {}}],
        });
        let metadata = json!({"name": name, "namespace": "shop"});
        self.create(json!({"kind": "Pod", "metadata": metadata, "spec": spec})).await;
        self.ready(name).await;
    }

    async fn code(&self, name: &str) -> i32 {
        let ended = |status: &PodStatus| {
            let state = status.container_statuses.as_ref()?[0].state.clone()?;
            Some(state.terminated?.exit_code)
        };
        self.status(name, ended).await
    }

    /// Lets all containers exit that wait for it.
    fn go(&self) {
        let mut directories = vec![self.dir.path().join("agent")];
        while let Some(directory) = directories.pop() {
            if directory.ends_with("volumes/scratch") {
                std::fs::write(directory.join("go"), "").unwrap();
                continue;
            }
            let entries = std::fs::read_dir(directory).unwrap().filter_map(Result::ok);
            directories.extend(entries.map(|entry| entry.path()).filter(|path| path.is_dir()));
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_engine_that_restarts_takes_no_container_with_it() {
    let restarts = std::env::var("QUORATE_ENGINE_RESTARTS");
    let restarts: i32 = restarts.map_or(2, |text| text.parse().expect("a number"));
    let dir = tempfile::tempdir().unwrap();
    let engine = Engine::start(&dir.path().join("engine")).await;
    let Some(mut engine) = require(Need::Peer("dockerd and containerd"), engine) else { return };
    let bench = Bench::on(dir.path(), engine.socket()).await.unwrap();
    let machine = Machine::new(dir, bench).await;
    let agent = machine.agent().await;
    let mut before = Vec::new();
    for name in LASTING {
        machine.once(name, &["hang"]).await;
        before.push(machine.ready(name).await.container_statuses);
    }
    for restart in 0..restarts {
        let (name, code) = (format!("brief-{restart}"), 1 + restart % 100);
        let (word, exit) = (format!("token={name}"), format!("exit={code}"));
        machine.once(&name, &[&word, "wait=/scratch/go", &exit]).await;
        // The engine reports a container as running slightly before its program starts.
        eventually(&format!("{name} runs"), async || runs(&word)).await;
        end(&mut engine.process, if restart % 2 == 0 { Signal::TERM } else { Signal::KILL });
        machine.go();
        eventually(&format!("{name} ends"), async || !runs(&word)).await;
        engine.restart().await;
        assert_eq!(machine.code(&name).await, code, "{name} ended while the engine was away");
        machine.delete(&name).await;
        for (name, before) in LASTING.iter().zip(&before) {
            let after = machine.ready(name).await.container_statuses;
            assert_eq!(&after, before, "{name} after restart {restart}");
        }
    }
    println!("{restarts} restarts of the engine: no container restarted, no end missed");
    for name in LASTING {
        machine.delete(name).await;
    }
    agent.stop(StopMode::StopTasks { grace: Duration::from_secs(1) }).await.unwrap();
    assert!(machine.bench.executor.adopt().await.unwrap().is_empty(), "no container is left");
    machine.bench.clean().await;
    // Stop the engine before its directory is removed.
    drop(engine);
}
