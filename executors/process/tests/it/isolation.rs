//! Pods without rights that run as the same user cannot reach each other, while the tasks of one
//! pod can.

use crate::sessions::{rest, shell};
use crate::support::{
    Node, kill, parent_of, permit, pod, processes, run_with_own_mounts, said, shims_below, token,
};
use quorate_executor::{
    Console, Error, Executor, ExitCause, Security, Started, TaskConfig, TaskMount,
};
use quorate_test_support::{Need, eventually, require};
use quorate_types::Uid;
use std::fs;
use std::io::{Read, Write};
use std::os::linux::net::SocketAddrExt;
use std::os::unix::net::{SocketAddr, UnixListener};
use std::path::Path;
use std::process::Command;

pub(crate) const USER: u32 = 100_001;
pub(crate) const IDLE: &str = "echo up; while :; do sleep 1000; done";

/// A node that can isolate pods, in whose directory tests can offer files to everybody.
pub(crate) fn node() -> Option<Node> {
    let node = Node::new();
    let is_able = rustix::process::geteuid().is_root() && node.executor.capabilities().sandboxes;
    require(Need::Privilege("root with CAP_SYS_ADMIN"), is_able)?;
    permit(node.dir.path(), 0o755);
    Some(node)
}

/// A task without rights that runs a shell script.
pub(crate) fn task(node: &Node, pod: &Uid, name: &str, script: &str) -> TaskConfig {
    let (user, group) = (Some(USER), Some(USER));
    let mut task = node.shell(pod, name, script);
    task.security = Security { user, group, no_new_privileges: true, ..Security::default() };
    task
}

pub(crate) fn isolated(spec: &TaskConfig) -> TaskConfig {
    let mut spec = spec.clone();
    spec.isolated = true;
    spec
}

pub(crate) async fn start(node: &Node, spec: &TaskConfig) -> Result<Started, Error> {
    node.executor.create_task(&isolated(spec)).await?;
    node.executor.start(&spec.id).await
}

/// Starts an isolated task whose script ends with [`IDLE`]. Returns its process ID.
pub(crate) async fn run(node: &Node, spec: &TaskConfig) -> i32 {
    let started = start(node, spec).await.unwrap();
    said(spec, "up").await;
    i32::try_from(started.pid.unwrap()).unwrap()
}

/// Runs an isolated task that does nothing, in a new pod.
pub(crate) async fn idle(node: &Node) -> TaskConfig {
    let spec = task(node, &pod(), "main", IDLE);
    run(node, &spec).await;
    spec
}

/// The output of a script in a running task.
pub(crate) async fn inside(node: &Node, spec: &TaskConfig, script: &str) -> String {
    rest(&mut node.executor.exec_task(&spec.id, &shell(script)).await.unwrap()).await.0
}

/// Tasks of the same user: one that runs `script`, another of its pod, and one of another pod.
async fn three(node: &Node, script: &str, change: impl FnOnce(&mut TaskConfig)) -> [TaskConfig; 3] {
    let own = pod();
    let mut first = task(node, &own, "first", &format!("{script}; {IDLE}"));
    change(&mut first);
    let all = [first, task(node, &own, "second", IDLE), task(node, &pod(), "main", IDLE)];
    for spec in &all {
        run(node, spec).await;
    }
    all
}

#[tokio::test]
async fn proc_shows_nothing_of_another_pod() {
    let Some(node) = node() else { return };
    let volume = tempfile::tempdir().unwrap();
    fs::write(volume.path().join("key"), "in-a-volume").unwrap();
    permit(volume.path(), 0o755);
    permit(&volume.path().join("key"), 0o644);
    let [_, sibling, stranger] = three(&node, "exec 7</keys/key", |spec| {
        spec.mounts = vec![TaskMount::new(volume.path(), "/keys")];
        spec.env.push(("KEY".into(), "in-a-variable".into()));
        spec.args = vec!["in-an-argument".into()];
    })
    .await;
    let read = "cd /proc; cat [0-9]*/root/keys/key [0-9]*/fd/7 [0-9]*/environ [0-9]*/cmdline";
    let (own, other) = (inside(&node, &sibling, read).await, inside(&node, &stranger, read).await);
    for value in ["in-a-volume", "in-a-variable", "in-an-argument"] {
        assert!(own.contains(value) && !other.contains(value), "{value}: {own:?}, {other:?}");
    }
}

#[tokio::test]
async fn a_signal_reaches_no_other_pod() {
    let Some(node) = node() else { return };
    let token = token();
    let mut victim = task(&node, &pod(), "main", IDLE);
    victim.args = vec![token.clone()];
    let pid = run(&node, &victim).await;
    assert!(processes(&token).contains(&pid), "its ID is that on the node");
    assert!(node.executor.usage(&victim.id).await.unwrap().pids > 0);
    let other = idle(&node).await;
    assert!(
        !inside(&node, &other, &format!("kill -0 {pid} && echo found")).await.contains("found")
    );
}

#[tokio::test]
async fn ipc_objects_and_temporary_files_belong_to_one_pod() {
    let Some(node) = node() else { return };
    let name = token();
    let files = ["/dev/shm", "/tmp", "/var/tmp"].map(|dir| format!("{dir}/{name}"));
    let script = format!("ipcmk -M 54321; echo written | tee {}", files.join(" "));
    let [_, sibling, stranger] = three(&node, &script, |_| {}).await;
    let read = format!("cat /proc/sysvipc/shm {}", files.join(" "));
    let own = inside(&node, &sibling, &read).await;
    assert!(own.contains(" 54321 ") && own.matches("written").count() == 3, "{own}");
    let other = inside(&node, &stranger, &read).await;
    assert!(!other.contains(" 54321 ") && !other.contains("written"), "{other}");
    assert!(!files.iter().any(|file| Path::new(file).exists()));
    // What the machine has there stays visible.
    let listed = inside(&node, &stranger, &format!("ls {}", node.dir.path().display())).await;
    assert!(listed.contains("pods"), "{listed}");
}

#[tokio::test]
async fn a_device_file_in_a_volume_cannot_be_opened() {
    let Some(node) = node() else { return };
    let volume = tempfile::tempdir().unwrap();
    let device = volume.path().join("null");
    assert!(Command::new("mknod").arg(&device).args(["c", "1", "3"]).status().unwrap().success());
    permit(volume.path(), 0o755);
    permit(&device, 0o666);
    let mut spec = task(&node, &pod(), "main", IDLE);
    spec.mounts = vec![
        TaskMount::new(volume.path(), "/all"),
        TaskMount::new(&device, "/one"),
        TaskMount::new("/dev/null", "/given"),
    ];
    run(&node, &spec).await;
    let script = "for it in /all/null /one /given; do cat $it 2>/dev/null && echo $it; done";
    assert_eq!(inside(&node, &spec, script).await, "/given\n");
}

#[tokio::test]
async fn the_registry_of_address_ranges_is_hidden() {
    let Some(node) = node() else { return };
    let registry = Path::new("/var/tmp/quorate");
    if fs::create_dir(registry).is_ok() {
        permit(registry, 0o1777);
    }
    let spec = idle(&node).await;
    assert_eq!(inside(&node, &spec, "test -e /var/tmp/quorate || echo none").await, "none\n");
}

#[tokio::test]
async fn the_terminal_of_another_pod_cannot_be_opened() {
    let Some(node) = node() else { return };
    let mut victim = task(&node, &pod(), "main", IDLE);
    victim.console = Console { stdin: true, tty: true, ..Console::default() };
    let pid = start(&node, &victim).await.unwrap().pid.unwrap();
    let terminal = fs::read_link(format!("/proc/{pid}/fd/0")).unwrap();
    let other = idle(&node).await;
    let script = format!("test -e {} || echo none; : </dev/ptmx && echo own", terminal.display());
    assert_eq!(inside(&node, &other, &script).await, "none\nown\n");
}

#[tokio::test]
async fn abstract_sockets_belong_to_one_pod_on_a_shared_network() {
    use landlock::{CompatLevel, Compatible, Ruleset, RulesetAttr, Scope};
    let Some(node) = node() else { return };
    let rules = Ruleset::default().set_compatibility(CompatLevel::HardRequirement);
    let scoped = rules.scope(Scope::AbstractUnixSocket).is_ok();
    let Some(()) = require(Need::Platform("Landlock ABI 6"), scoped) else { return };
    let Some(()) = require(Need::Platform("perl"), Path::new("/usr/bin/perl").exists()) else {
        return;
    };
    let perl = |name: &str, call: &str, then: &str| {
        format!(
            r#"perl -MSocket -e 'socket S, AF_UNIX, SOCK_STREAM, 0; {call} S, pack_sockaddr_un "\0{name}" or exit; {then}'"#
        )
    };
    let (of_pod, of_node) = (token(), token());
    let address = SocketAddr::from_abstract_name(&of_node).unwrap();
    let _listener = UnixListener::bind_addr(&address).unwrap();
    let serve = perl(&of_pod, "bind", "listen S, 9; fork or sleep");
    let [_, sibling, stranger] = three(&node, &serve, |_| {}).await;
    let call = |name: &str| perl(name, "connect", r#"print "connected""#);
    assert_eq!(inside(&node, &sibling, &call(&of_pod)).await, "connected");
    assert_eq!(inside(&node, &stranger, &call(&of_pod)).await, "");
    assert_eq!(inside(&node, &stranger, &call(&of_node)).await, "");
}

/// The test runs again in a mount namespace, in which it can add mounts to the machine.
#[tokio::test]
async fn a_second_proc_of_the_machine_is_not_visible() {
    const INNER: &str = "QUORATE_TEST_SECOND_PROC";
    let Some(node) = node() else { return };
    let Some(second) = std::env::var_os(INNER) else {
        let second = node.dir.path().join("second proc");
        fs::create_dir(&second).unwrap();
        return run_with_own_mounts("a_second_proc_of_the_machine", &[(INNER, &second)]);
    };
    rustix::mount::mount_bind("/proc", &second).unwrap();
    let spec = idle(&node).await;
    assert_eq!(inside(&node, &spec, &format!("ls '{}'", second.display())).await, "");
}

#[tokio::test]
async fn a_task_has_a_limit_on_its_processes() {
    let Some(node) = node() else { return };
    let limits = node.executor.capabilities().limits_pids;
    let Some(()) = require(Need::Platform("a writable pids cgroup"), limits) else { return };
    let spec = idle(&node).await;
    let script = "for line in $(cat /proc/self/cgroup); do \
                  cat /sys/fs/cgroup${line##*:}/pids.max /sys/fs/cgroup/pids${line##*:}/pids.max; done 2>/dev/null";
    let limits = inside(&node, &spec, script).await;
    assert!(limits.lines().any(|line| line == "4096"), "{limits}");
    node.kill(&spec.id).await;
    node.executor.remove_pod(&spec.id.pod).await.unwrap();
}

#[tokio::test]
async fn no_process_of_an_isolated_pod_outlives_its_task_or_its_supervisors() {
    let Some(node) = node() else { return };
    let (pod, token) = (pod(), token());
    let script = format!(r#"(setsid sh -c 'while :; do sleep 1000; done' "$0" &); {IDLE}"#);
    for victim in ["task", "reaper", "init", "shim"] {
        let mut spec = task(&node, &pod, victim, &script);
        spec.args = vec![token.clone()];
        let main = run(&node, &spec).await;
        let (reaper, shim) = (parent_of(main).unwrap(), node.shim(&pod));
        let alike = processes(node.runtime().to_str().unwrap());
        let init = alike.into_iter().find(|it| *it != reaper && parent_of(*it) == Some(shim));
        kill(match victim {
            "task" => main,
            "reaper" => reaper,
            "init" => init.unwrap(),
            _ => shim,
        });
        let exit = node.exit(&spec.id).await;
        assert_eq!(exit.cause == ExitCause::ExecutorLost, victim != "task", "{victim}: {exit:?}");
        assert_eq!(processes(&token), [0; 0], "{victim}");
    }
    eventually("the init process is gone", async || shims_below(&node.runtime()).is_empty()).await;
    node.executor.remove_pod(&pod).await.unwrap();
}

#[tokio::test]
async fn a_shim_of_an_earlier_release_still_gets_the_tasks_of_its_pod() {
    let Some(node) = node() else { return };
    let spec = task(&node, &pod(), "main", "true");
    let dir = node.runtime().join(spec.id.pod.as_str());
    fs::create_dir(&dir).unwrap();
    let listener = UnixListener::bind(dir.join("s")).unwrap();
    // It speaks version 5, and returns the first request that it accepts.
    let shim = std::thread::spawn(move || {
        listener.incoming().take(2).find_map(|stream| {
            let (mut stream, mut head) = (stream.unwrap(), [0; 4]);
            stream.read_exact(&mut head).unwrap();
            let body = (&stream).take(u32::from_be_bytes(head).into());
            let request: serde_json::Value = serde_json::from_reader(body).unwrap();
            let is_known = request["v"].as_u64() <= Some(5);
            let reply =
                if is_known { r#""done""# } else { r#"{"refused":{"version":{"speaks":5}}}"# };
            stream.write_all(&u32::try_from(reply.len()).unwrap().to_be_bytes()).unwrap();
            stream.write_all(reply.as_bytes()).unwrap();
            is_known.then_some(request)
        })
    });
    node.executor.create_task(&isolated(&spec)).await.unwrap();
    let request = shim.join().unwrap().unwrap();
    assert_eq!(request["op"]["create"]["argv"][0], "/bin/sh");
}
