//! Tasks of a user without privileges.

use crate::file_mounts::{read, replace};
use crate::isolation::inside;
use crate::sessions::{rest, shell};
use crate::support::{Node, lines, permit, pod, said};
use quorate_executor::{Executor, Security, TaskMount};
use quorate_process::ShimCommand;
use quorate_test_support::{Need, require};
use rustix::process::{Gid, Uid, geteuid};
use rustix::thread::{set_thread_groups, set_thread_res_gid, set_thread_res_uid};
use std::fs;
use std::path::Path;
use std::process::Command;

const USER: u32 = 4321;

/// Whether this user may have mounts in user namespaces, checked as described in docs/workloads/volumes.md.
fn may_mount() -> bool {
    let mut unshare = Command::new("unshare");
    unshare.args(["--user", "--map-root-user", "--mount", "true"]);
    unshare.status().is_ok_and(|status| status.success())
}

#[test]
fn a_user_without_privileges_gives_tasks_mounts_that_they_cannot_change() {
    // The copy is in a place where every user can execute it.
    let dir = tempfile::tempdir().unwrap();
    let shim = dir.path().join("quorate-shim");
    fs::copy(env!("CARGO_BIN_EXE_quorate-shim"), &shim).unwrap();
    permit(dir.path(), 0o755);
    std::thread::scope(|scope| scope.spawn(|| as_user(&shim)).join().unwrap());
}

/// Switches this thread, and everything that it starts, to a user without privileges.
fn as_user(shim: &Path) {
    if geteuid().is_root() {
        let (user, group) = (Uid::from_raw(USER), Gid::from_raw(USER));
        set_thread_groups(&[]).unwrap();
        set_thread_res_gid(group, group, group).unwrap();
        set_thread_res_uid(user, user, user).unwrap();
    }
    let Some(()) = require(Need::Platform("user namespaces"), may_mount()) else { return };
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    runtime.block_on(a_task_with_a_volume(shim));
}

async fn a_task_with_a_volume(shim: &Path) {
    let node = Node::with(|options| options.shim = ShimCommand::Program(shim.to_owned()));
    assert!(node.executor.capabilities().mounts);
    let volume = node.dir.path().join("volume");
    fs::create_dir(&volume).unwrap();
    fs::write(volume.join("given"), "hello\n").unwrap();

    let script = "cat /volume/given; echo heard >>/volume/made; cat /proc/sys/kernel/hostname; id -u; \
                  (echo changed >/tmp/changed) 2>/dev/null || echo read-only; grep CapPrm /proc/self/status";
    let mut spec = node.shell(&pod(), "main", &format!("{script}; exec sleep 1000"));
    spec.security = Security { read_only_root: true, ..Security::default() };
    let file = node.dir.path().join("resolv.conf");
    replace(&file);
    spec.mounts =
        vec![TaskMount::new(&volume, "/volume"), TaskMount::new(volume.join("given"), &file)];
    spec.host_name = Some("web-0".to_owned());
    node.run(&spec).await;
    let (user, none) = (geteuid().as_raw().to_string(), "CapPrm:\t0000000000000000");
    said(&spec, none).await;
    let expected = ["hello", "web-0", user.as_str(), "read-only", none];
    assert_eq!(lines(&spec), expected.map(|line| format!("stdout F {line}")));

    // Additional commands have the same view and the same restrictions.
    let mut session = node.executor.exec_task(&spec.id, &shell(script)).await.unwrap();
    let (heard, end) = rest(&mut session).await;
    assert_eq!(heard.lines().collect::<Vec<_>>(), expected);
    assert!(matches!(end, Some(Ok(0))), "{end:?}");
    assert_eq!(fs::read_to_string(volume.join("made")).unwrap(), "heard\nheard\n");

    replace(&file);
    assert_eq!(read(&node, &spec, &file).await, "hello\n");
    // The reaper has the capability for that, and is out of the task's reach.
    let traces = "cat /proc/$PPID/environ >/dev/null 2>&1 || echo denied";
    assert_eq!(inside(&node, &spec, traces).await, "denied\n");

    // In its user namespace, the task owns the covers of directories that it cannot write to.
    let script =
        "for d in / /usr /usr/quorate-test; do touch $d/lost 2>/dev/null || echo refused; done";
    let mut spec = node.shell(&pod(), "main", script);
    spec.mounts = ["/volume", "/usr/quorate-test/a"].map(|at| TaskMount::new(&volume, at)).into();
    assert_eq!(node.output(&spec).await, ["stdout F refused"; 3]);
}
