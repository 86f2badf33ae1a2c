//! What containers share with their pod and their node: processes, users and mounts.

use crate::containers::open;
use crate::support::{IMAGE, dir, save_probe};
use futures::StreamExt;
use quorate_conformance::Probe;
use quorate_conformance::testing::{kill_task, pod, run_task, task_id};
use quorate_executor::{
    Error, ExecConfig, ExecEvent, MountPropagation, NamespaceMode, SharedExecutor, TaskConfig,
    TaskId, TaskMount,
};
use quorate_test_support::netns::run;
use quorate_test_support::{installed, until};
use quorate_types::Uid;
use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use tempfile::TempDir;

struct Node {
    dir: TempDir,
    executor: SharedExecutor,
}

impl Node {
    fn new(runtime: &str) -> Option<Self> {
        let (runtime, dir) = (installed(runtime)?, dir()?);
        save_probe(dir.path());
        Some(Self { executor: open(dir.path(), dir.path(), &runtime), dir })
    }

    fn task(&self, pod: &Uid, name: &str, steps: &[&str]) -> TaskConfig {
        let mut spec = TaskConfig::new(task_id(pod, name), IMAGE, self.dir.path());
        spec.log_path = self.dir.path().join(name);
        spec.args = steps.iter().chain(&["out=up", "hang"]).map(ToString::to_string).collect();
        spec
    }

    /// Waits until the task has taken its steps. Returns its directory in the node's `/proc`.
    async fn start(&self, spec: &TaskConfig) -> PathBuf {
        let pid = run_task(&*self.executor, spec).await.pid.unwrap();
        let process = Path::new("/proc").join(pid.to_string());
        until("the task is up", || {
            let log = read(&spec.log_path);
            assert!(process.exists(), "{log}");
            log.contains("F up")
        });
        process
    }

    async fn kill(&self, task: &TaskId) {
        kill_task(&*self.executor, task).await;
        self.executor.remove(task).await.unwrap();
    }

    async fn clear(&self) {
        let all = self.executor.adopt().await.unwrap();
        for found in &all {
            self.kill(&found.task).await;
        }
        for found in &all {
            self.executor.remove_pod(&found.task.pod).await.unwrap();
        }
    }
}

fn read(path: impl AsRef<Path>) -> String {
    fs::read_to_string(path).unwrap()
}

fn names(dir: PathBuf) -> Vec<String> {
    dir.read_dir().unwrap().map(|it| it.unwrap().file_name().into_string().unwrap()).collect()
}

fn namespace(process: &Path, kind: &str) -> PathBuf {
    process.join("ns").join(kind).read_link().unwrap()
}

/// How many processes a container sees, without zombies.
fn visible(process: &Path) -> usize {
    let proc = process.join("root/proc");
    names(proc.clone())
        .iter()
        .filter(|it| it.parse::<u32>().is_ok() && proc.join(it).join("exe").exists())
        .count()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_shared_process_namespace_keeps_no_orphans_and_does_not_lead_to_the_node() {
    let Some(node) = Node::new("runc") else { return };
    let pod = pod();
    let (mut main, mut sidecar) =
        (node.task(&pod, "main", &[]), node.task(&pod, "sidecar", &["daemon"]));
    (main.pid_namespace, sidecar.pid_namespace) = (NamespaceMode::Pod, NamespaceMode::Pod);
    let main = node.start(&main).await;
    node.start(&sidecar).await;
    assert_eq!(visible(&main), 4);
    node.kill(&sidecar.id).await;
    assert_eq!(visible(&main), 2);

    let pause = main.join("root/proc/1");
    assert_eq!(names(pause.join("root/..")), ["pause"]);
    assert_eq!((names(pause.join("fd")).len(), read(pause.join("environ")).len()), (0, 0));
    assert!(fs::write(pause.join("cwd/file"), "").is_err());
    assert_ne!(namespace(&pause, "net"), namespace(Path::new("/proc/self"), "net"));
    let status = read(pause.join("status"));
    for line in ["Uid:\t65535", "CapPrm:\t0000000000000000", "NoNewPrivs:\t1", "Seccomp:\t2"] {
        assert!(status.contains(line), "{line}: {status}");
    }
    let file = fs::File::open(pause.join("stat")).unwrap();
    node.clear().await;
    until("the pause process has ended", || {
        let mut stat = [0; 11];
        std::os::unix::fs::FileExt::read_at(&file, &mut stat, 0).is_err() || stat == *b"1 (pause) Z"
    });
}

#[tokio::test(flavor = "multi_thread")]
async fn a_debugger_sees_the_processes_of_its_target_while_that_runs() {
    let Some(node) = Node::new("runc") else { return };
    for user_namespace in [false, true] {
        let pod = pod();
        let task = |name, steps| {
            let mut task = node.task(&pod, &format!("{name}-{user_namespace}"), steps);
            task.user_namespace = user_namespace;
            task
        };
        let (target, mut debugger, mut late) =
            (task("main", &[]), task("debugger", &["daemon"]), task("late", &[]));
        let main = node.start(&target).await;
        (debugger.target, late.target) = (Some(target.id.clone()), Some(target.id.clone()));
        assert_eq!(visible(&node.start(&debugger).await), 3);
        node.kill(&debugger.id).await;
        assert_eq!(visible(&main), 1);
        node.kill(&target.id).await;
        node.executor.create_task(&late).await.unwrap();
        let error = node.executor.start(&late.id).await.unwrap_err().to_string();
        assert!(error.contains("does not run"), "{error}");
        node.executor.remove(&late.id).await.unwrap();
        node.executor.remove_pod(&pod).await.unwrap();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn pods_with_their_own_users_are_not_root_on_the_node_and_own_their_files() {
    for runtime in ["runc", "runc-current", "crun-current"] {
        let Some(node) = Node::new(runtime) else { continue };
        run_with_own_users(&node).await;
    }
}

async fn run_with_own_users(node: &Node) {
    let volume = node.dir.path().join("volume");
    fs::create_dir(&volume).unwrap();
    let (one, other, mut users) = (pod(), pod(), Vec::new());
    for (pod, name) in [(&one, "a"), (&one, "b"), (&other, "c")] {
        let mut spec = node.task(pod, name, &["user", "write=/own:x", "write=/data/file:x"]);
        spec.mounts.push(TaskMount::new(&volume, "/data"));
        spec.user_namespace = true;
        let process = node.start(&spec).await;
        let owner = |path: &str| process.join(path).metadata().unwrap().uid();
        assert!(read(&spec.log_path).contains("F user 0"));
        assert_eq!([owner(&format!("root{}", Probe::IN_IMAGE)), owner("fd/1")], [owner("."); 2]);
        users.push(owner("."));
    }
    assert_eq!(users[0], users[1]);
    assert!(users[0].abs_diff(users[2]) >= 1 << 16 && !users.contains(&0), "{users:?}");
    assert_eq!(volume.join("file").metadata().unwrap().uid(), 0);
    for unmasked in [false, true] {
        let mut spec = node.task(&other, &format!("unmasked-{unmasked}"), &[]);
        (spec.user_namespace, spec.unmasked_proc) = (true, unmasked);
        let mounts = read(node.start(&spec).await.join("mounts"));
        assert_eq!(mounts.contains(" /proc/"), !unmasked, "{mounts}");
    }
    let mut spec = node.task(&one, "d", &[]);
    (spec.user_namespace, spec.pid_namespace) = (true, NamespaceMode::Pod);
    let refused = node.executor.create_task(&spec).await;
    assert!(matches!(refused, Err(Error::Unsupported { .. })), "{refused:?}");
    node.clear().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn only_a_bidirectional_mount_is_a_peer_of_the_node_s() {
    let Some(node) = Node::new("runc") else { return };
    let volume = node.dir.path().join("volume");
    let source = volume.to_str().unwrap();
    fs::create_dir(&volume).unwrap();
    run(&format!("mount -t tmpfs --make-shared volume {source}"));
    let mut spec = node.task(&pod(), "main", &[]);
    spec.mounts = ["/both", "/down", "/private"].map(|path| TaskMount::new(&volume, path)).into();
    spec.mounts[0].propagation = Some(MountPropagation::Bidirectional);
    spec.mounts[1].propagation = Some(MountPropagation::HostToTask);
    let inside = read(node.start(&spec).await.join("mountinfo"));
    let outside = read("/proc/self/mountinfo");
    node.clear().await;
    run(&format!("umount {source}"));
    let own: Vec<_> =
        outside.lines().filter(|it| it.contains(node.dir.path().to_str().unwrap())).collect();
    assert_eq!(own.len(), 1, "mounts of the container have reached the node: {own:?}");
    let group = own[0].split(' ').find_map(|it| it.strip_prefix("shared:")).unwrap();
    let with = |role: &str| -> Vec<_> {
        let lines = inside.lines().filter(|it| it.contains(&format!(" {role}:{group} ")));
        lines.map(|it| it.split(' ').nth(4).unwrap()).collect()
    };
    assert_eq!([with("shared"), with("master")], [["/both"], ["/down"]], "{inside}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_command_may_open_its_streams_and_leave_them_to_a_background_process() {
    for runtime in ["runc", "crun", "runc-current", "crun-current"] {
        let Some(node) = Node::new(runtime) else { continue };
        for (user_namespace, user) in [(false, 101), (true, 0), (true, 101)] {
            let mut spec = node.task(&pod(), &format!("{user_namespace}-{user}"), &[]);
            (spec.security.user, spec.user_namespace) = (Some(user), user_namespace);
            let shm = node.start(&spec).await.join("root/dev/shm");
            let command = [
                Probe::IN_IMAGE,
                "write=/dev/stdin:a",
                "write=/dev/stdout:b",
                "write=/dev/stderr:c",
                "spawn=wait=/dev/shm/go flood=200000 err=more write=/dev/shm/done:x",
            ];
            let mut exec = ExecConfig::new(command.map(str::to_owned).into());
            exec.stdin = true;
            let session = node.executor.exec_task(&spec.id, &exec).await.unwrap();
            let events: Vec<_> = session.events.map(Result::unwrap).collect().await;
            assert_eq!(
                events.last(),
                Some(&ExecEvent::Exited(0)),
                "{runtime}, {}: {events:?}",
                spec.id
            );
            exec.command = [Probe::IN_IMAGE, "write=/dev/shm/go:x"].map(str::to_owned).into();
            node.executor.exec_task(&spec.id, &exec).await.unwrap();
            until("the background process has printed", || shm.join("done").exists());
        }
        node.clear().await;
    }
}
