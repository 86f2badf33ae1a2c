//! What a task writes beside a mount point that was missing reaches the disk, or fails.

use crate::file_mounts::{read, replace};
use crate::isolation::{IDLE, inside, node, run, task};
use crate::support::{permit, pod};
use quorate_executor::TaskMount;
use std::fs;

#[tokio::test]
async fn task_and_machine_share_the_directory_around_a_new_mount_point() {
    let Some(node) = node() else { return };
    let dir = node.dir.path();
    let volume = tempfile::tempdir().unwrap();
    let file = volume.path().join("file");
    fs::write(&file, "").unwrap();
    let mut spec = node.shell(&pod(), "main", IDLE);
    spec.mounts = vec![
        TaskMount::new(volume.path(), dir.join("new/config")),
        TaskMount::new(&file, dir.join("settings")),
    ];
    node.run(&spec).await;
    for written in [dir.join("rows"), dir.join("new/rows")] {
        inside(&node, &spec, &format!("echo kept >{}", written.display())).await;
        assert_eq!(fs::read_to_string(&written).unwrap(), "kept\n");
        replace(&written);
        assert_eq!(read(&node, &spec, &written).await, "host");
    }
}

#[tokio::test]
async fn a_volume_with_a_mount_in_it_gets_the_writes_of_an_isolated_task() {
    let Some(node) = node() else { return };
    let outer = tempfile::tempdir().unwrap();
    let inner = tempfile::tempdir().unwrap();
    permit(outer.path(), 0o777);
    let mut spec = task(&node, &pod(), "main", &format!("echo kept >/m/rows; {IDLE}"));
    spec.mounts =
        vec![TaskMount::new(outer.path(), "/m"), TaskMount::new(inner.path(), "/m/inner")];
    run(&node, &spec).await;
    assert_eq!(fs::read_to_string(outer.path().join("rows")).unwrap(), "kept\n");
}

#[tokio::test]
async fn a_covered_root_refuses_writes() {
    let Some(node) = node() else { return };
    let mut spec = node.shell(&pod(), "main", "touch /lost 2>&1 | grep -o Read-only");
    spec.mounts = vec![TaskMount::new(node.dir.path(), "/quorate-test")];
    assert_eq!(node.output(&spec).await, ["stdout F Read-only"]);
}

#[tokio::test]
async fn no_mount_point_is_created_behind_a_directory_that_the_user_cannot_enter() {
    let Some(node) = node() else { return };
    let closed = node.dir.path().join("closed");
    let open = closed.join("open");
    fs::create_dir_all(&open).unwrap();
    permit(&closed, 0o700);
    permit(&open, 0o777);
    let mut spec = task(&node, &pod(), "main", IDLE);
    spec.mounts = vec![TaskMount::new("/dev/null", open.join("file"))];
    node.run(&spec).await;
    assert_eq!(fs::read_dir(open).unwrap().count(), 0);
}
