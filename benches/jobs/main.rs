//! The CPU of a job on an executor alone, beside `tokio::process` and bare wasmtime. Jobs run one after another.
//!
//! `bench-jobs process|unconfined|module` prints the microseconds of Quorate and of the peer.

#![allow(clippy::print_stdout, reason = "it reports to benches/peers/jobs.py")]

use quorate_executor::Job;
use quorate_executor::procfs::descendants;
use quorate_process::{ProcessExecutor, ProcessOptions};
use quorate_seams::{Seams, SystemClock};
use quorate_wasm::wasmtime::{Config, Engine, InstanceAllocationStrategy, Linker, Module, Store};
use quorate_wasm::wasmtime_wasi::p2::pipe::MemoryOutputPipe;
use quorate_wasm::wasmtime_wasi::{WasiCtxBuilder, p1};
use quorate_wasm::{WasmExecutor, WasmOptions};
use rustix::process::{getpid, set_child_subreaper};
use std::fs;
use std::path::Path;
use std::time::Duration;
use tokio::process::Command;

type Result<T> = std::result::Result<T, Box<dyn std::error::Error>>;

/// Many of the ticks in which the kernel counts CPU time.
const DURATION: Duration = Duration::from_secs(3);

/// Prints `hello`.
const MODULE: &str = r#"(module
  (import "wasi_snapshot_preview1" "fd_write" (func $write (param i32 i32 i32 i32) (result i32)))
  (memory (export "memory") 1)
  (data (i32.const 0) "\10\00\00\00\05\00\00\00")
  (data (i32.const 16) "hello")
  (func (export "_start") (drop (call $write (i32.const 1) (i32.const 0) (i32.const 1) (i32.const 8)))))"#;

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<()> {
    // The shim runs in the background. This keeps it among the descendants, whose CPU counts.
    set_child_subreaper(Some(getpid()))?;
    let dir = tempfile::tempdir()?;
    let (ours, peer) = match std::env::args().nth(1).as_deref() {
        Some("process") => process(dir.path(), Job::new("/bin/true")).await?,
        Some("unconfined") => process(dir.path(), Job::new("/bin/true").unconfined()).await?,
        Some("module") => module(dir.path()).await?,
        _ => return Err("usage: bench-jobs process|unconfined|module".into()),
    };
    println!("{ours:.1} {peer:.1}");
    Ok(())
}

async fn process(dir: &Path, job: Job) -> Result<(f64, f64)> {
    let executor = ProcessExecutor::new(ProcessOptions::new(dir.join("run")), Seams::system())?;
    let peer =
        measure(async || Ok(Command::new("/bin/true").output().await?.status.success())).await?;
    let ours = measure(async || Ok(job.output(&executor).await?.status.success())).await?;
    Ok((ours, peer))
}

async fn module(dir: &Path) -> Result<(f64, f64)> {
    let file = dir.join("hello.wasm");
    fs::write(&file, wat::parse_str(MODULE)?)?;

    let engine =
        Engine::new(Config::new().allocation_strategy(InstanceAllocationStrategy::pooling()))?;
    let mut linker = Linker::<p1::WasiP1Ctx>::new(&engine);
    p1::add_to_linker_async(&mut linker, |wasi| wasi)?;
    let linked = linker.instantiate_pre(&Module::from_file(&engine, &file)?)?;
    let peer = measure(async || {
        let stdout = MemoryOutputPipe::new(64);
        let mut store =
            Store::new(&engine, WasiCtxBuilder::new().stdout(stdout.clone()).build_p1());
        let instance = linked.instantiate_async(&mut store).await?;
        instance.get_typed_func::<(), ()>(&mut store, "_start")?.call_async(&mut store, ()).await?;
        Ok(stdout.contents() == "hello")
    })
    .await?;

    let executor = WasmExecutor::open(WasmOptions::new(dir.join("run")), Seams::system())?;
    let job = Job::new(file.to_string_lossy());
    let ours = measure(async || Ok(job.output(&executor).await?.stdout == b"hello")).await?;
    Ok((ours, peer))
}

/// The microseconds of CPU for each run after the first. A run returns whether its result is right.
async fn measure(run: impl AsyncFn() -> Result<bool>) -> Result<f64> {
    run().await?;
    let clock = SystemClock::shared();
    let end = clock.now() + DURATION;
    let before = cpu_seconds()?;
    let mut runs = 0;
    while clock.now() < end {
        assert!(run().await?, "a run has failed");
        runs += 1;
    }
    Ok((cpu_seconds()? - before) * 1e6 / f64::from(runs))
}

/// Of this process and all its descendants, living or not.
fn cpu_seconds() -> Result<f64> {
    let own = getpid().as_raw_pid();
    let mut ticks = 0.0;
    for pid in descendants(own, &[]).iter().map(|process| process.pid).chain([own]) {
        let stat = fs::read_to_string(format!("/proc/{pid}/stat")).unwrap_or_default();
        let Some((_, fields)) = stat.rsplit_once(") ") else { continue };
        // These are utime, stime, cutime and cstime.
        for field in fields.split(' ').skip(11).take(4) {
            ticks += field.parse::<f64>()?;
        }
    }
    Ok(ticks / rustix::param::clock_ticks_per_second() as f64)
}
