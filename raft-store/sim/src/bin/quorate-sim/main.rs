//! Runs seeds of the store and prints their results; see `--help`.

use std::process::ExitCode;

/// A run allocates constantly, from a single thread.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> Result<ExitCode, Box<dyn std::error::Error>> {
    quorate_sim::STORE.main()
}
