//! Runs seeds of a whole cluster and prints their results; see `--help`. `RUST_LOG=info` prints what happens.

use std::process::ExitCode;
use tracing_subscriber::EnvFilter;

/// A run allocates constantly, from a single thread.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> Result<ExitCode, Box<dyn std::error::Error>> {
    if let Ok(filter) = EnvFilter::try_from_default_env() {
        // The simulation's own lines have the virtual time.
        tracing_subscriber::fmt().with_env_filter(filter).without_time().init();
    }
    quorate_cluster_sim::CLUSTER.main()
}
