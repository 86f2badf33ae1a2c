//! Limits for the total memory and CPU time of a task.

use crate::support::{Bench, SLEEPER, start};
use quorate_executor::{Executor, ExitCause, TaskConfig};
use quorate_seams::SystemClock;
use quorate_test_support::eventually;
use std::time::Duration;

const MIB: u64 = 1 << 20;

#[tokio::test(flavor = "multi_thread")]
async fn two_memories_and_a_table_share_the_limit() {
    let bench = Bench::new();
    // Each part is below the limit of 2 MiB, but their sum exceeds it.
    let text = r#"(module
      (memory $a (export "memory") 1) (memory $b 1) (table $t 1 funcref)
      (func (export "_start")
        (if (i32.eq (memory.grow $a (i32.const 15)) (i32.const -1)) (then unreachable))
        (if (i32.eq (memory.grow $b (i32.const 7)) (i32.const -1)) (then unreachable))
        (drop (table.grow $t (ref.null func) (i32.const GROW)))))"#;
    for (grow, over) in [("60000", false), ("70000", true)] {
        let record = bench.run_within(2 * MIB, &text.replace("GROW", grow)).await;
        let limit_bytes = Some(2 * MIB);
        let cause = if over { ExitCause::OutOfMemory { limit_bytes } } else { ExitCause::Normal };
        assert_eq!(record.cause, cause, "{record:?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_limit_is_exact_to_a_page() {
    let bench = Bench::new();
    let text = start("(drop (memory.grow (i32.const 15)))");
    for (limit, code) in [(16 * 65_536, Some(0)), (16 * 65_536 - 1, None)] {
        assert_eq!(bench.run_within(limit, &text).await.code, code, "{limit} bytes");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_guest_that_starts_beyond_its_limit_is_out_of_memory() {
    let bench = Bench::new();
    let record = bench.run_within(MIB, r#"(module (memory 100) (func (export "_start")))"#).await;
    assert_eq!(record.cause, ExitCause::OutOfMemory { limit_bytes: Some(MIB) });
}

/// Checks only an upper bound: on a busy machine, a guest may get less than its share. That it can
/// reach its share follows from the token bucket (`quota`).
///
/// A single poll may take too long and is compensated later, so the test waits for the bound. A
/// guest within its share falls below it while it pauses, one that gets more never does.
#[tokio::test(flavor = "multi_thread")]
async fn computing_guests_get_no_more_than_their_share() {
    let bench = Bench::new();
    let image = bench.wat("spin.wasm", &start("(loop (br 0))"));
    let mut specs = Vec::new();
    for milli in [100, 300, 300] {
        let mut spec = bench.task(&image);
        spec.resources.cpu_milli = Some(milli);
        bench.run(&spec).await;
        specs.push((spec, milli));
    }
    let clock = SystemClock::shared();
    let used = async |spec: &TaskConfig| bench.executor.usage(&spec.id).await.unwrap().cpu_us;
    let (begin, mut before) = (clock.now(), Vec::new());
    for (spec, _) in &specs {
        before.push(used(spec).await);
    }
    clock.sleep(Duration::from_secs(2)).await;
    for ((spec, milli), before) in specs.iter().zip(before) {
        eventually("it keeps to its share", async || {
            let had = used(spec).await - before;
            let wall = u64::try_from((clock.now() - begin).as_micros()).unwrap();
            // It may have saved up its share of 100 ms.
            let most = (wall + 100_000) * milli / 1000;
            println!("{had} µs of {most}");
            had <= most
        })
        .await;
    }
    for (spec, _) in &specs {
        let before = used(spec).await;
        eventually("it goes on", async || used(spec).await > before).await;
        bench.kill(&spec.id).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn guests_that_compute_do_not_keep_others_from_starting() {
    let bench = Bench::with(|options| options.threads = 1);
    let spin = bench.wat("spin.wasm", &start("(loop (br 0))"));
    let spinners: Vec<_> = (0..8).map(|_| bench.task(&spin)).collect();
    for spec in &spinners {
        bench.run(spec).await;
    }
    bench.assert_runs_a_module().await;
    for spec in &spinners {
        assert_eq!(bench.kill(&spec.id).await.signal, Some(9));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_full_pool_is_a_failed_start_and_room_is_given_back() {
    let bench = Bench::with(|options| options.pool = 2);
    let image = bench.wat("sleep.wasm", SLEEPER);
    let specs: Vec<_> = (0..3).map(|_| bench.task(&image)).collect();
    bench.run(&specs[0]).await;
    bench.run(&specs[1]).await;
    for spec in &specs[..2] {
        bench.until_usage(spec, |usage| usage.memory_bytes > 0).await;
    }
    let record = bench.run_out(&specs[2]).await;
    let told =
        matches!(&record.cause, ExitCause::StartFailed(why) if why.contains("run fewer pods"));
    assert!(told, "{record:?}");
    bench.kill(&specs[0].id).await;
    bench.assert_runs_a_module().await;
}
