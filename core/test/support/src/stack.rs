//! Shows that deeply nested input leaves room on the stack.

use std::process::Command;
use std::{env, panic, thread};
use tokio::runtime::Runtime;

/// Half of the 2 MiB that the threads of the standard library and of tokio have by default.
pub const SMALL_STACK: usize = 1 << 20;

/// Runs `work` on a thread with a [`SMALL_STACK`]. An overflow aborts the process, and names the test.
pub fn on_small_stack<T: Send>(work: impl FnOnce() -> T + Send) -> T {
    let name = thread::current().name().unwrap_or("a test").to_owned();
    let builder = thread::Builder::new().name(name).stack_size(SMALL_STACK);
    thread::scope(|scope| builder.spawn_scoped(scope, work).unwrap().join())
        .unwrap_or_else(|payload| panic::resume_unwind(payload))
}

/// Runs the current test again in a process in which every thread has a [`SMALL_STACK`], also those of a server. With
/// `RUST_MIN_STACK`, it runs here with stacks of that size.
pub fn with_small_stacks(test: impl Future<Output = ()>) {
    if env::var_os("RUST_MIN_STACK").is_some() {
        return Runtime::new().unwrap().block_on(test);
    }
    let mut again = Command::new(env::current_exe().unwrap());
    again.args(["--exact", thread::current().name().unwrap()]);
    let output = again.env("RUST_MIN_STACK", SMALL_STACK.to_string()).output().unwrap();
    let stdout = String::from_utf8_lossy(&output.stdout);
    let stderr = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success() && stdout.contains(" 1 passed"), "{stdout}{stderr}");
}
