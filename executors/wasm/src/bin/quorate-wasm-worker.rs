//! `quorate-wasm-worker`: runs one WebAssembly task. The agent of a node starts it.

use std::io::Write;
use std::process::ExitCode;

#[cfg(feature = "mimalloc")]
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> ExitCode {
    quorate_wasm::maybe_worker();
    // If this fails, there is no other way to report it.
    let _ = writeln!(std::io::stderr(), "quorate-wasm-worker is started by the agent of a node");
    ExitCode::from(2)
}
