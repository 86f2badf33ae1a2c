//! What a confined program can reach, as root and as an ordinary user, and its end when its helpers are killed.

use crate::support::{
    Node, kill, parent_of, permit, pod, processes, said, shims_and_reapers_below, signal, token,
};
use quorate_executor::{
    DeviceNode, Executor, Job, JobErrorKind, Observed, Security, TaskConfig, TaskMount,
};
use quorate_process::ShimCommand;
use quorate_test_support::{Need, eventually, require};
use rustix::fs::{CWD, FileType, Mode, makedev, mknodat};
use rustix::process::{Gid, Signal, Uid, geteuid};
use rustix::thread::{set_thread_groups, set_thread_res_gid, set_thread_res_uid};
use std::fs;
use std::os::unix::fs::{MetadataExt, chown};
use std::os::unix::net::UnixListener;
use std::path::Path;

const USER: u32 = 4321;

/// Prints each thing that it finds. Its arguments are the caller's ID, and the files that it must not find.
const SEARCH: &str = r#"
caller=$1; shift
for file in "$@" /run/docker.sock /var/run/docker.sock /run/user /run/systemd /root /home /opt /etc/shadow /etc/hostname /dev/kmsg; do
    test -e $file && echo "finds $file"
    test -e /proc/1/root$file && echo "finds $file through its reaper"
done
kill -0 $caller 2>/dev/null && echo "may signal its caller"
test -e /proc/$caller && echo "sees its caller"
cat /proc/1/environ /proc/1/maps 2>/dev/null
grep -las another-secret /proc/[0-9]*/environ /tmp/* /dev/shm/*
for dir in / /usr/bin /etc /sys/fs/cgroup; do touch $dir/new 2>/dev/null && echo "writes to $dir"; done
test -w /proc/sys/kernel/core_pattern && echo "may change the kernel's settings"
grep '^Cap[PEA]' /proc/self/status | grep -v '0000000000000000$'
kill -9 1 2>/dev/null
echo done"#;

fn shell(script: &str) -> Job {
    Job::new("/bin/sh").args(["-c", script, "sh"])
}

async fn stdout(node: &Node, job: Job) -> String {
    let output = job.output(&node.executor).await.unwrap();
    assert_eq!(String::from_utf8_lossy(&output.stderr), "");
    String::from_utf8(output.stdout).unwrap()
}

/// Runs a test as an ordinary user, in a thread of its own.
fn as_user(test: impl AsyncFnOnce(Node) + Send) {
    let dir = tempfile::tempdir().unwrap();
    let shim = dir.path().join("quorate-shim");
    fs::copy(env!("CARGO_BIN_EXE_quorate-shim"), &shim).unwrap();
    permit(dir.path(), 0o755);
    let run = || {
        if geteuid().is_root() {
            set_thread_groups(&[]).unwrap();
            set_thread_res_gid(Gid::from_raw(USER), Gid::from_raw(USER), Gid::from_raw(USER))
                .unwrap();
            set_thread_res_uid(Uid::from_raw(USER), Uid::from_raw(USER), Uid::from_raw(USER))
                .unwrap();
        }
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        runtime.block_on(async {
            let node = Node::with(|options| options.shim = ShimCommand::Program(shim.clone()));
            let confines = !node.executor.capabilities().refuses_confined;
            if require(Need::Platform("user namespaces"), confines).is_some() {
                test(node).await;
            }
        });
    };
    std::thread::scope(|scope| scope.spawn(run).join().unwrap());
}

async fn finds_nothing(node: Node, security: Security) {
    // Anybody may read these, so that no permission protects them.
    let data = tempfile::tempdir().unwrap();
    permit(data.path(), 0o755);
    fs::write(data.path().join("secret"), "the secret").unwrap();
    let _socket = UnixListener::bind(data.path().join("socket")).unwrap();
    let other = shell("echo $KEY >/tmp/key; echo $KEY >/dev/shm/key; echo up; cat")
        .env("KEY", "another-secret");
    let mut other = other.piped_stdin().spawn(&node.executor).await.unwrap();
    tokio::io::AsyncReadExt::read_u8(other.stdout.as_mut().unwrap()).await.unwrap();

    let files = [data.path().join("secret"), data.path().join("socket"), node.runtime()];
    let search = shell(SEARCH)
        .arg(std::process::id().to_string())
        .args(files.iter().map(|it| it.to_str().unwrap()));
    assert_eq!(stdout(&node, search.security(security)).await, "done\n");
    for helper in shims_and_reapers_below(&node.runtime()) {
        let variables = fs::read_to_string(format!("/proc/{helper}/environ")).unwrap_or_default();
        assert!(!variables.contains("CARGO_PKG_NAME="), "a helper has inherited variables");
    }
    let unconfined = shell("cat $1").arg(files[0].to_str().unwrap()).unconfined();
    assert_eq!(stdout(&node, unconfined).await, "the secret");
    other.kill().await.unwrap();
}

#[tokio::test]
async fn under_root_a_job_finds_nothing_of_its_caller() {
    let Some(node) = Node::privileged() else { return };
    finds_nothing(node, Security::default()).await;
}

#[tokio::test]
async fn a_job_that_names_root_as_its_user_has_no_privileges() {
    let Some(node) = Node::privileged() else { return };
    finds_nothing(node, Security { user: Some(0), ..Security::default() }).await;
}

#[test]
fn without_root_a_job_finds_nothing_of_its_caller() {
    as_user(async |node| finds_nothing(node, Security::default()).await);
}

async fn uses_its_own_files(node: &Node) {
    let volume = node.dir.path().join("volume");
    fs::create_dir(&volume).unwrap();
    permit(&volume, 0o700);
    let program = node.dir.path().join("program");
    let script = "#!/bin/sh -e\necho a >own; echo b >/tmp/b; echo c >$HOME/c; echo d >/dev/shm/d; whoami >/dev/null\n\
                  echo made >>/data/made; cat own /tmp/b c /dev/shm/d /data/made >/dev/stdout; ls /data/inner";
    crate::support::write_script(&program, script);
    permit(&program, 0o700);
    let inner = tempfile::tempdir().unwrap();
    fs::write(inner.path().join("file"), "").unwrap();
    let job = Job::new(program.to_str().unwrap()).mount(TaskMount::new(&volume, "/data"));
    let job = job.mount(TaskMount::new(inner.path(), "/data/inner").with_read_only(true));
    assert_eq!(stdout(node, job.clone()).await, "a\nb\nc\nd\nmade\nfile\n");
    assert_eq!(stdout(node, job).await, "a\nb\nc\nd\nmade\nmade\nfile\n");
    for path in [&volume, &volume.join("made")] {
        assert_eq!(path.metadata().unwrap().uid(), geteuid().as_raw());
    }

    let error = shell("true").current_dir(&volume).output(&node.executor).await.unwrap_err();
    assert!(error.to_string().contains("`Job::mount`, or call `Job::unconfined`"), "{error}");
}

#[tokio::test]
async fn under_root_a_job_uses_its_directory_and_its_mounts() {
    let Some(node) = Node::privileged() else { return };
    uses_its_own_files(&node).await;

    let volume = node.dir.path().join("volume");
    chown(&volume, Some(7), Some(8)).unwrap();
    stdout(&node, shell("touch /data/new").mount(TaskMount::new(&volume, "/data"))).await;
    let made = volume.join("new").metadata().unwrap();
    assert_eq!([made.uid(), made.gid()], [7, 8]);
}

#[test]
fn without_root_a_job_uses_its_directory_and_its_mounts() {
    as_user(async |node| uses_its_own_files(&node).await);
}

#[tokio::test]
async fn each_pod_has_an_identity_of_its_own_and_keeps_it() {
    let Some(node) = Node::privileged() else { return };
    let confined = |pod, attempt| {
        let mut spec = node.shell(pod, "main", "id -u >>users; cat users");
        spec.confined = true;
        spec.id.attempt = attempt;
        spec.log_path.set_extension(attempt.to_string());
        spec
    };
    let pods = [pod(), pod()];
    let first = node.output(&confined(&pods[0], 0)).await;
    assert_ne!(first, ["stdout F 0"]);
    assert_ne!(node.output(&confined(&pods[1], 0)).await, first);
    assert_eq!(node.output(&confined(&pods[0], 1)).await, [first.clone(), first.clone()].concat());

    let claim = Path::new("/run/quorate-identities").join(first[0].rsplit(' ').next().unwrap());
    assert!(claim.is_symlink());
    for pod in &pods {
        node.executor.remove_pod(pod).await.unwrap();
    }
    assert!(!claim.is_symlink());
}

#[tokio::test]
async fn a_task_opens_its_own_device_and_no_other() {
    let Some(node) = Node::privileged() else { return };
    let own = node.dir.path().join("zero");
    mknodat(CWD, &own, FileType::CharacterDevice, Mode::RUSR, makedev(1, 5)).unwrap();
    let mut spec = node.shell(&pod(), "main", "head -c 3 /dev/gpu/0 | wc -c; echo $(ls /dev)");
    spec.confined = true;
    spec.devices = vec![DeviceNode::new(&own, "/dev/gpu/0")];
    let listed =
        "stdout F fd full gpu null ptmx pts random shm stderr stdin stdout tty urandom zero";
    assert_eq!(node.output(&spec).await, ["stdout F 3", listed]);
    node.executor.remove_pod(&spec.id.pod).await.unwrap();
}

#[tokio::test]
async fn a_job_gets_the_device_of_a_cdi_spec() {
    let Some(node) = Node::privileged() else { return };
    let probe = quorate_conformance::Probe::build(node.dir.path()).unwrap();
    let job = Job::new(probe.path().to_str().unwrap());
    quorate_conformance::cdi::assert_job_gets_its_device(&node.executor, job).await;
}

/// Neither of them sees the end of the other, as with one `kill -9` for both.
fn kill_together(helpers: &[i32]) {
    helpers.iter().for_each(|pid| signal(*pid, Signal::STOP));
    helpers.iter().for_each(|pid| kill(*pid));
}

async fn ends_with_all_its_processes(
    node: &Node,
    child: &str,
    change: impl FnOnce(&mut TaskConfig),
) {
    let token = token();
    let script = format!("{child} sh -c 'echo up; sleep 600; :' {token} & wait");
    let mut spec = node.shell(&pod(), "main", &script);
    change(&mut spec);
    let main = node.run(&spec).await.pid.unwrap().cast_signed();
    said(&spec, "up").await;
    let reaper = parent_of(main).unwrap();
    kill_together(&[reaper, node.shim(&spec.id.pod)]);
    eventually("its end", async || {
        matches!(node.executor.observe(&spec.id).await, Observed::Exited(_))
    })
    .await;
    assert_eq!(processes(&token), [0; 0]);
    node.executor.remove_pod(&spec.id.pod).await.unwrap();
}

#[tokio::test]
async fn under_root_a_task_ends_with_all_its_processes_when_both_helpers_are_killed() {
    let Some(node) = Node::privileged() else { return };
    ends_with_all_its_processes(&node, "setsid", |spec| spec.confined = true).await;
    ends_with_all_its_processes(&node, "", |_| ()).await;
    if node.executor.capabilities().limits_pids {
        ends_with_all_its_processes(&node, "setsid", |spec| spec.resources.pids = Some(100)).await;
    }
}

#[test]
fn without_root_a_task_ends_with_all_its_processes_when_both_helpers_are_killed() {
    as_user(async |node| {
        ends_with_all_its_processes(&node, "setsid", |spec| spec.confined = true).await;
        ends_with_all_its_processes(&node, "", |_| ()).await;
    });
}

#[tokio::test]
async fn a_job_is_lost_only_when_its_processes_are_gone() {
    let node = Node::new();
    for unconfined in [false, true] {
        let token = token();
        let job = shell("sh -c 'echo up; sleep 600; :' $1 & wait").arg(&token);
        let job = if unconfined { job.unconfined() } else { job };
        let mut child = job.spawn(&node.executor).await.unwrap();
        tokio::io::AsyncReadExt::read_u8(child.stdout.as_mut().unwrap()).await.unwrap();
        kill_together(&shims_and_reapers_below(&node.runtime()));
        assert_eq!(child.wait().await.unwrap_err().kind(), JobErrorKind::Lost);
        assert_eq!(processes(&token), [0; 0]);
    }
}
