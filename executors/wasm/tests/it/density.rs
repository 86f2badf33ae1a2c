//! Many idle guests are cheap.

use crate::support::{Bench, SLEEPER};
use quorate_executor::{Executor, Stop};
use quorate_test_support::{Need, require};

const GUESTS: usize = 1000;

/// Resident memory of this process in bytes.
fn resident() -> usize {
    let status = std::fs::read_to_string("/proc/self/status").unwrap();
    let line = status.lines().find_map(|line| line.strip_prefix("VmRSS:")).unwrap();
    line.trim().trim_end_matches(" kB").parse::<usize>().unwrap() * 1024
}

async fn many_are_cheap(module: &[u8]) {
    let bench = Bench::with(|options| options.pool = 1100);
    let pooled = bench.executor.is_pooled();
    let Some(()) = require(Need::Platform("address space for 1100 instances"), pooled) else {
        return;
    };
    let image = bench.module("idle.wasm", module);
    let specs: Vec<_> = (0..GUESTS).map(|_| bench.task(&image)).collect();
    bench.run(&specs[0]).await;
    let before = resident();
    for spec in &specs[1..] {
        bench.run(spec).await;
    }
    for spec in &specs {
        bench.until_usage(spec, |usage| usage.memory_bytes > 0).await;
    }
    let each = resident().saturating_sub(before) / GUESTS;
    println!("{GUESTS} idle guests take {each} bytes each");
    assert!(each < 250 << 10, "{each} bytes each");
    bench.assert_runs_a_module().await;
    for spec in &specs {
        bench.executor.stop(&spec.id, Stop::Kill).await.unwrap();
    }
    for spec in &specs {
        assert_eq!(bench.exit(&spec.id).await.signal, Some(9));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_thousand_idle_modules_take_little_memory() {
    many_are_cheap(&wat::parse_str(SLEEPER).unwrap()).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_thousand_idle_components_take_little_memory() {
    many_are_cheap(&wat::parse_str(include_str!("idle.wat")).unwrap()).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn executors_without_programs_reserve_no_address_space() {
    // Their pools together would exceed the 128 TiB that a process has.
    let open = |_| Bench::with(|options| options.pool = 1024);
    let benches: Vec<_> = (0..40).map(open).collect();
    assert_eq!(benches[39].executor.is_pooled(), benches[0].executor.is_pooled());
}
