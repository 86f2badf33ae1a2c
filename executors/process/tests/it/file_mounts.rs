//! Files that a task has in place of the host's, while the host changes its own.

use crate::isolation::inside;
use crate::support::{Node, pod, run_with_own_mounts};
use quorate_executor::{TaskConfig, TaskMount};
use quorate_test_support::{Need, require};
use rustix::mount::{MountPropagationFlags, mount_bind, mount_change};
use std::fs;
use std::os::unix::fs::symlink;
use std::path::Path;

pub(crate) async fn read(node: &Node, spec: &TaskConfig, path: &Path) -> String {
    inside(node, spec, &format!("cat {}", path.display())).await
}

/// Replaces a file as editors and DHCP clients do.
pub(crate) fn replace(path: &Path) {
    fs::write(path.with_extension("new"), "host").unwrap();
    fs::rename(path.with_extension("new"), path).unwrap();
}

#[tokio::test]
async fn a_mounted_file_stays_when_the_host_replaces_its_own() {
    let Some(node) = Node::privileged() else { return };
    let [own, empty, plain, link, target, dangling] =
        ["hidden/own", "empty", "plain", "link", "target", "dangling"]
            .map(|it| node.dir.path().join(it));
    let hidden = own.parent().unwrap();
    [hidden, &empty].into_iter().try_for_each(fs::create_dir).unwrap();
    fs::write(&own, "task").unwrap();
    [&plain, &target].into_iter().for_each(|file| replace(file));
    symlink(&target, &link).unwrap();
    symlink("nowhere", &dangling).unwrap();
    // A mount at the root gives the task a root of its own.
    for elsewhere in [hidden, Path::new("/quorate-test")] {
        let mut spec = node.shell(&pod(), "main", "exec sleep 1000");
        spec.mounts = [&plain, &link, &dangling].map(|path| TaskMount::new(&own, path)).into();
        spec.mounts.push(TaskMount::new(&empty, elsewhere));
        node.run(&spec).await;
        for _ in 0..3 {
            [&plain, &target].into_iter().for_each(|file| replace(file));
            for path in [&plain, &link, &dangling] {
                assert_eq!(read(&node, &spec, path).await, "task", "{path:?}");
            }
        }
        fs::remove_file(&plain).unwrap();
        assert_ne!(read(&node, &spec, &plain).await, "task");
        fs::write(&plain, "host").unwrap();
        assert_eq!(read(&node, &spec, &plain).await, "task");
        node.kill(&spec.id).await;
    }
    assert_eq!(fs::read_to_string(&link).unwrap(), "host");
}

#[tokio::test]
async fn a_task_restores_its_file_without_being_asked_anything() {
    let Some(node) = Node::privileged() else { return };
    let (own, path, go) = (node.dir.path().join("own"), node.dir.path().join("file"), node.fifo());
    fs::write(&own, "task").unwrap();
    replace(&path);
    let script =
        format!("cat {}; until grep -q task {}; do sleep 0.01; done", go.display(), path.display());
    let mut spec = node.shell(&pod(), "main", &script);
    spec.mounts.push(TaskMount::new(&own, &path));
    node.run(&spec).await;
    replace(&path);
    fs::write(go, "").unwrap();
    assert!(node.exit(&spec.id).await.succeeded());
}

/// The test runs again in a mount namespace, in which it can change the machine's `nsswitch.conf`.
#[tokio::test]
async fn the_c_library_reads_the_pods_hosts_whatever_the_machine_prefers() {
    const INNER: &str = "QUORATE_TEST_OWN_MOUNTS";
    let Some(node) = Node::privileged() else { return };
    let nsswitch = Path::new("/etc/nsswitch.conf");
    let Some(()) = require(Need::Platform("glibc's nsswitch.conf"), nsswitch.exists()) else {
        return;
    };
    if std::env::var_os(INNER).is_none() {
        return run_with_own_mounts("the_c_library_reads_the_pods_hosts", &[(INNER, "1".as_ref())]);
    }
    let [machine, hosts, resolver] =
        ["machine", "hosts", "resolver"].map(|it| node.dir.path().join(it));
    // A source that is not installed ends every look-up.
    fs::write(&machine, "passwd: files\nhosts: elsewhere [UNAVAIL=return] files dns\n").unwrap();
    fs::write(&hosts, "192.0.2.7 web.test\n").unwrap();
    fs::write(&resolver, "nameserver 127.0.0.1\n").unwrap();
    mount_change("/", MountPropagationFlags::PRIVATE | MountPropagationFlags::REC).unwrap();
    mount_bind(&machine, nsswitch).unwrap();
    let script =
        "getent ahostsv4 web.test | head -n 1 | cut -d ' ' -f 1; grep hosts /etc/nsswitch.conf";
    let mut spec = node.shell(&pod(), "main", script);
    spec.mounts =
        vec![TaskMount::new(hosts, "/etc/hosts"), TaskMount::new(resolver, "/etc/resolv.conf")];
    assert_eq!(node.output(&spec).await, ["stdout F 192.0.2.7", "stdout F hosts: files dns"]);
}
