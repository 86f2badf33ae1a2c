//! Garbage collection and exceptions.

use crate::support::Bench;
use quorate_executor::{ExitCause, ExitRecord};

const LIMIT: u64 = 2 << 20;

/// Allocates ten times the limit, as a list in which each node points to `next`.
async fn allocate(pool: u32, next: &str) -> ExitRecord {
    let text = format!(
        r#"(module
      (type $bytes (array i8))
      (type $node (struct (field anyref) (field (ref $bytes))))
      (func (export "_start") (local $list anyref) (local $count i32)
        (loop
          (local.set $list (struct.new $node {next} (array.new_default $bytes (i32.const 20000))))
          (local.set $count (i32.add (local.get $count) (i32.const 1)))
          (br_if 0 (i32.lt_u (local.get $count) (i32.const 1000))))))"#
    );
    Bench::with(|options| options.pool = pool).run_within(LIMIT, &text).await
}

#[tokio::test(flavor = "multi_thread")]
async fn live_objects_count_towards_the_memory_limit_and_garbage_does_not() {
    // No process has the address space for the second pool.
    for pool in [4, 1 << 20] {
        let record = allocate(pool, "(ref.null any)").await;
        assert!(record.succeeded(), "{record:?}");
        let record = allocate(pool, "(local.get $list)").await;
        assert_eq!(record.cause, ExitCause::OutOfMemory { limit_bytes: Some(LIMIT) });
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_exception_is_caught_or_ends_the_task() {
    let bench = Bench::new();
    let run = async |clause: &str| {
        let text = format!(
            r#"(module (tag $error) (func $fail (throw $error))
          (func (export "_start") (try_table {clause} (call $fail)) unreachable))"#
        );
        bench.run_out(&bench.task(&bench.wat("throw.wasm", &text))).await
    };
    assert!(run("(catch $error 0)").await.succeeded());
    let cause = run("").await.cause;
    assert!(matches!(&cause, ExitCause::Trap(why) if why.contains("exception")), "{cause:?}");
}
