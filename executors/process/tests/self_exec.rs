//! A program that is its own shim. It does not use the test harness, because it needs its own
//! `main`.

use quorate_conformance::testing::{pod, run_out, task_id};
use quorate_executor::{Executor, TaskConfig};
use quorate_process::{ProcessExecutor, ProcessOptions, ShimCommand};
use quorate_seams::Seams;

fn main() {
    quorate_process::maybe_shim();
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build();
    runtime.expect("a runtime can be made").block_on(the_running_program_becomes_the_shim());
}

async fn the_running_program_becomes_the_shim() {
    let dir = tempfile::tempdir().expect("a directory can be made");
    let seams = Seams::system();
    let shim = ShimCommand::SelfExec;
    shim.check().expect("it answers as a shim does");
    let options = ProcessOptions { shim, ..ProcessOptions::new(dir.path().join("run")) };
    let executor = ProcessExecutor::new(options, seams).expect("it has called maybe_shim");
    let mut spec = TaskConfig::new(task_id(&pod(), "main"), "file:///bin/sh", dir.path());
    spec.args = vec!["-c".into(), "exit 3".into()];
    assert_eq!(run_out(&*executor, &spec).await.code, Some(3));
    executor.remove(&spec.id).await.expect("it has ended");
    executor.remove_pod(&spec.id.pod).await.expect("its task is removed");
    assert!(!dir.path().join("run").join(spec.id.pod.as_str()).exists());
}
