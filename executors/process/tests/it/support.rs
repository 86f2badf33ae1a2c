//! A node's directory with an executor, and access to the processes of this machine.

use quorate_conformance::testing::{exit, kill_task, run_out, run_task, task_id};
use quorate_executor::procfs::Process;
use quorate_executor::{Error, Executor, ExitRecord, Started, TaskConfig, TaskId};
use quorate_process::{ProcessExecutor, ProcessOptions, ShimCommand};
use quorate_seams::{OsRandom, Random, Seams};
use quorate_test_support::{Need, eventually, require};
use quorate_types::Uid;
use rustix::process::{Pid, Signal, kill_process};
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Arc;

pub(crate) use quorate_conformance::testing::pod;

/// A node for one test. Its shims end with it even if the test fails.
pub(crate) struct Node {
    pub(crate) dir: tempfile::TempDir,
    pub(crate) executor: Arc<ProcessExecutor>,
}

impl Node {
    pub(crate) fn new() -> Self {
        Self::with(|_| {})
    }

    /// A node with changed settings.
    pub(crate) fn with(change: impl FnOnce(&mut ProcessOptions)) -> Self {
        let dir = tempfile::tempdir().unwrap();
        Self { executor: open_with(dir.path(), change), dir }
    }

    /// Requires a node whose tasks have their own mounts, users and host names.
    pub(crate) fn privileged() -> Option<Self> {
        let node = Some(Self::new()).filter(|node| node.executor.capabilities().file_mounts);
        require(Need::Privilege("CAP_SYS_ADMIN"), node)
    }

    /// Drops the executor without closing it, as when an agent dies, and creates a new one.
    pub(crate) fn restart_agent(&mut self) {
        self.executor = open(self.dir.path());
    }

    /// A task that runs a shell script.
    pub(crate) fn shell(&self, pod: &Uid, name: &str, script: &str) -> TaskConfig {
        self.task(pod, name, &["/bin/sh", "-c", script])
    }

    /// A task that runs a shell script, whose processes have a token on their command lines.
    pub(crate) fn marked(&self, pod: &Uid, name: &str, script: &str, token: &str) -> TaskConfig {
        self.task(pod, name, &["/bin/sh", "-c", script, token])
    }

    pub(crate) fn task(&self, pod: &Uid, name: &str, command: &[&str]) -> TaskConfig {
        let pod_dir = self.dir.path().join("pods").join(pod.as_str());
        let mut task = TaskConfig::new(task_id(pod, name), "", &pod_dir);
        task.command = command.iter().map(|text| (*text).to_owned()).collect();
        task.env = vec![("PATH".into(), "/usr/bin:/bin".into())];
        task.log_path = pod_dir.join(format!("{name}.log"));
        task
    }

    pub(crate) async fn run(&self, spec: &TaskConfig) -> Started {
        run_task(&*self.executor, spec).await
    }

    /// Runs a task until it has printed `up`.
    pub(crate) async fn run_up(&self, spec: &TaskConfig) -> Started {
        let started = self.run(spec).await;
        said(spec, "up").await;
        started
    }

    /// Runs a task to its end.
    pub(crate) async fn run_out(&self, spec: &TaskConfig) -> ExitRecord {
        run_out(&*self.executor, spec).await
    }

    /// Runs a task that must succeed. Returns the lines of its log.
    pub(crate) async fn output(&self, spec: &TaskConfig) -> Vec<String> {
        assert!(self.run_out(spec).await.succeeded(), "{:?}", lines(spec));
        lines(spec)
    }

    /// Creates a task that must fail to start.
    pub(crate) async fn start_error(&self, spec: &TaskConfig) -> Error {
        self.executor.create_task(spec).await.unwrap();
        self.executor.start(&spec.id).await.unwrap_err()
    }

    /// Kills a task and waits for its exit.
    pub(crate) async fn kill(&self, task: &TaskId) -> ExitRecord {
        kill_task(&*self.executor, task).await
    }

    /// Creates the named pipe `go`, on which a task can wait.
    pub(crate) fn fifo(&self) -> PathBuf {
        let fifo = self.dir.path().join("go");
        assert!(Command::new("mkfifo").arg(&fifo).status().unwrap().success());
        fifo
    }

    /// Waits for a task's exit.
    pub(crate) async fn exit(&self, task: &TaskId) -> ExitRecord {
        exit(&*self.executor, task).await
    }

    pub(crate) fn runtime(&self) -> PathBuf {
        self.dir.path().join("run")
    }

    /// Number of pods in the runtime directory, without the directory of fetched programs.
    pub(crate) fn pods_left(&self) -> usize {
        let entries = fs::read_dir(self.runtime()).unwrap();
        entries.filter(|entry| entry.as_ref().unwrap().file_name() != ".images").count()
    }

    /// The process ID of a pod's shim.
    pub(crate) fn shim(&self, pod: &Uid) -> i32 {
        let shims = shims_below(&self.runtime().join(pod.as_str()));
        assert_eq!(shims.len(), 1, "one shim per pod: {shims:?}");
        shims[0]
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        for shim in shims_below(&self.runtime()) {
            kill(shim);
        }
    }
}

pub(crate) fn open(dir: &Path) -> Arc<ProcessExecutor> {
    open_with(dir, |_| {})
}

/// Creates an executor with changed settings.
pub(crate) fn open_with(
    dir: &Path,
    change: impl FnOnce(&mut ProcessOptions),
) -> Arc<ProcessExecutor> {
    let mut options = ProcessOptions {
        shim: ShimCommand::Program(env!("CARGO_BIN_EXE_quorate-shim").into()),
        images: Some(dir.join("images")),
        ..ProcessOptions::new(dir.join("run"))
    };
    change(&mut options);
    ProcessExecutor::new(options, Seams::system()).unwrap()
}

pub(crate) fn permit(path: &Path, mode: u32) {
    fs::set_permissions(path, PermissionsExt::from_mode(mode)).unwrap();
}

pub(crate) fn write_script(path: &Path, text: &str) {
    fs::write(path, text).unwrap();
    permit(path, 0o755);
}

/// Runs a test of this program in a mount namespace of its own, with these variables.
pub(crate) fn run_with_own_mounts(test: &str, variables: &[(&str, &Path)]) {
    let mut again = Command::new("unshare");
    again.arg("--mount").arg(std::env::current_exe().unwrap()).arg(test);
    let output = again.envs(variables.iter().copied()).output().unwrap();
    assert!(String::from_utf8_lossy(&output.stdout).contains("1 passed"), "{output:?}");
}

/// A word that no other process has on its command line.
pub(crate) fn token() -> String {
    format!("token-{:032x}", OsRandom.next_u128())
}

/// The living processes with a word on their command line.
pub(crate) fn processes(word: &str) -> Vec<i32> {
    let pids = fs::read_dir("/proc")
        .unwrap()
        .filter_map(|entry| entry.ok()?.file_name().to_str()?.parse::<i32>().ok());
    pids.filter(|pid| command_line(*pid).contains(word)).collect()
}

pub(crate) fn parent_of(pid: i32) -> Option<i32> {
    Some(Process::read(pid)?.parent)
}

/// The shims whose runtime directory is the given one or below it. Their reapers have the same
/// command line, but are their children.
pub(crate) fn shims_below(dir: &Path) -> Vec<i32> {
    let alike = shims_and_reapers_below(dir);
    let is_child = |pid: &i32| parent_of(*pid).is_some_and(|parent| alike.contains(&parent));
    alike.iter().copied().filter(|pid| !is_child(pid)).collect()
}

pub(crate) fn shims_and_reapers_below(dir: &Path) -> Vec<i32> {
    let mut found = processes(dir.to_str().unwrap());
    found.retain(|pid| command_line(*pid).starts_with("quorate-shim\0"));
    found
}

fn command_line(pid: i32) -> String {
    String::from_utf8_lossy(&fs::read(format!("/proc/{pid}/cmdline")).unwrap_or_default()).into()
}

pub(crate) fn signal(pid: i32, signal: Signal) {
    kill_process(Pid::from_raw(pid).unwrap(), signal).unwrap();
}

pub(crate) fn kill(pid: i32) {
    // The process may be gone already.
    let _ = kill_process(Pid::from_raw(pid).unwrap(), Signal::KILL);
}

pub(crate) fn log(spec: &TaskConfig) -> String {
    fs::read_to_string(&spec.log_path).unwrap_or_default()
}

/// The lines of the log without timestamps: `stdout F text`.
pub(crate) fn lines(spec: &TaskConfig) -> Vec<String> {
    log(spec).lines().map(|line| line.split_once(' ').unwrap().1.to_owned()).collect()
}

/// Waits until a task has written a line.
pub(crate) async fn said(spec: &TaskConfig, text: &str) {
    eventually(text, async || lines(spec).iter().any(|line| line.ends_with(text))).await;
}
