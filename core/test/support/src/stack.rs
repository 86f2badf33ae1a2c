//! Shows that deeply nested input leaves room on the stack.

use std::{panic, thread};

/// Half of the 2 MiB that the threads of the standard library and of tokio have by default.
pub const SMALL_STACK: usize = 1 << 20;

/// Runs `work` on a thread with a [`SMALL_STACK`]. An overflow aborts the process, and names the test.
pub fn on_small_stack<T: Send>(work: impl FnOnce() -> T + Send) -> T {
    let name = thread::current().name().unwrap_or("a test").to_owned();
    let builder = thread::Builder::new().name(name).stack_size(SMALL_STACK);
    thread::scope(|scope| builder.spawn_scoped(scope, work).unwrap().join())
        .unwrap_or_else(|payload| panic::resume_unwind(payload))
}
