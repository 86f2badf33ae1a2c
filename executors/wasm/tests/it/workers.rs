//! Guests in separate processes.

use crate::conformance::hold_to_the_contract;
use crate::support::{Bench, SLEEPER, options, start};
use quorate_conformance::Wasi;
use quorate_conformance::testing::{exit, kill_task, run_task};
use quorate_executor::{Observed, SharedExecutor};
use quorate_process::{ProcessExecutor, ProcessOptions, ShimCommand};
use quorate_seams::Seams;
use quorate_test_support::built;
use quorate_wasm::{WasmExecutor, WasmWorkers};
use std::path::Path;
use std::sync::Arc;

/// Opens the executor like an agent that starts. The compiler of the modules stays the same.
fn open(dir: &Path, compiler: &Arc<WasmExecutor>) -> SharedExecutor {
    let shim = ShimCommand::Program(built("quorate-shim").unwrap());
    let processes = ProcessOptions { shim, ..ProcessOptions::new(dir.join("processes")) };
    let processes = ProcessExecutor::new(processes, Seams::system()).unwrap();
    let program = env!("CARGO_BIN_EXE_quorate-wasm-worker");
    WasmWorkers::new(Arc::clone(compiler), program, processes).unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn with_workers_for_core_modules_the_executor_holds_to_the_contract() {
    hold_to_the_contract(Wasi::P1, open).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn with_workers_for_components_the_executor_holds_to_the_contract() {
    hold_to_the_contract(Wasi::P2, open).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn guests_outlive_the_agent_and_one_worker_harms_no_other() {
    let bench = Bench::new();
    let sleeper = bench.wat("sleeper.wasm", SLEEPER);
    let (kept, killed) = (bench.task(&sleeper), bench.task(&sleeper));
    let trapping = bench.task(&bench.wat("trap.wasm", &start("unreachable")));
    let Bench { dir, executor: compiler } = bench;
    let executor = open(dir.path(), &compiler);
    for spec in [&kept, &killed, &trapping] {
        run_task(&*executor, spec).await;
    }
    let Observed::Running(started) = executor.observe(&killed.id).await else { panic!("it runs") };
    drop((executor, compiler));

    let compiler = WasmExecutor::open(options(dir.path()), Seams::system()).unwrap();
    let executor = open(dir.path(), &compiler);
    let trap = exit(&*executor, &trapping.id).await;
    assert!(matches!(trap.cause, quorate_executor::ExitCause::Trap(_)), "{trap:?}");
    let pid = rustix::process::Pid::from_raw(i32::try_from(started.pid.unwrap()).unwrap());
    rustix::process::kill_process(pid.unwrap(), rustix::process::Signal::KILL).unwrap();
    assert_eq!(exit(&*executor, &killed.id).await.signal, Some(9));
    assert!(matches!(executor.observe(&kept.id).await, Observed::Running(_)));
    kill_task(&*executor, &kept.id).await;
    for spec in [&kept, &killed, &trapping] {
        executor.remove(&spec.id).await.unwrap();
        executor.remove_pod(&spec.id.pod).await.unwrap();
    }
    assert_eq!(executor.adopt().await.unwrap(), []);
}
