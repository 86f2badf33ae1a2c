//! Mounts of what a pod can replace, and of what is in memory.

use crate::bench::Bench;
use quorate_conformance::read_log;
use quorate_conformance::testing::{exit, pod, run_out};
use quorate_executor::{Executor, TaskMount, memory};
use quorate_test_support::{Need, require};
use rustix::process::geteuid;
use std::fs;

#[tokio::test(flavor = "multi_thread")]
async fn a_container_gets_the_paths_that_were_checked_even_if_they_become_links() {
    let temporary = tempfile::tempdir().unwrap();
    let dir = temporary.path().canonicalize().unwrap();
    let Some(bench) = Bench::open(&dir).await else { return };
    let [sub, private, keys] = ["sub", "private", "keys"].map(|name| dir.join(name));
    memory::link(&keys).unwrap();
    for (place, text) in [(&sub, "own"), (&private, "foreign"), (&keys, "key")] {
        fs::create_dir_all(place).unwrap();
        fs::write(place.join("file"), text).unwrap();
    }
    let mut spec = bench.task(&pod(), "main", &["read=/dir/file", "read=/file", "read=/keys/file"]);
    spec.mounts = vec![
        TaskMount::new(&sub, "/dir"),
        TaskMount::new(sub.join("file"), "/file"),
        TaskMount::new(keys.canonicalize().unwrap(), "/keys"),
    ];
    (spec.mounts[0].exact, spec.mounts[1].exact) = (true, true);
    bench.executor.create_task(&spec).await.unwrap();
    let pins = || fs::read_dir(bench.options.dir.join("mounts")).map_or(0, Iterator::count);
    let is_pinned = pins() == 1;
    fs::rename(&sub, dir.join("moved")).unwrap();
    std::os::unix::fs::symlink(&private, &sub).unwrap();
    bench.executor.start(&spec.id).await.unwrap();
    let left = pins();
    exit(&*bench.executor, &spec.id).await;
    let lines = read_log(&spec.log_path).unwrap();
    bench.clean().await;
    memory::remove(&keys).unwrap();
    let need = Need::Privilege("CAP_SYS_ADMIN in the machine's mount namespace");
    let Some(()) = require(need, is_pinned) else { return };
    let said: Vec<&str> = lines.iter().map(|line| line.text.as_str()).collect();
    assert_eq!((said, left), (vec!["read own", "read own", "read key"], 0));
}

#[tokio::test(flavor = "multi_thread")]
async fn shared_memory_is_counted_after_its_container_has_gone() {
    let dir = tempfile::tempdir().unwrap();
    let Some(()) = require(Need::Privilege("root"), geteuid().is_root()) else { return };
    let Some(bench) = Bench::open(dir.path()).await else { return };
    let (pod, executor) = (pod(), &*bench.executor);
    let write = format!("write=/dev/shm/file:{}", "x".repeat(100_000));
    let mut spec = bench.task(&pod, "main", &[&write]);
    spec.ipc_namespace = quorate_executor::NamespaceMode::Pod;
    run_out(executor, &spec).await;
    executor.remove(&spec.id).await.unwrap();
    let counted = executor.shared_memory(&pod).await;
    executor.remove_pod(&pod).await.unwrap();
    bench.clean().await;
    assert!(matches!(counted, Ok(100_000..200_000)), "{counted:?}");
}
