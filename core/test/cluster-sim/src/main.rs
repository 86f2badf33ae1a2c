//! Runs seeds of a whole cluster and prints their results; see `--help`. `RUST_LOG=info` prints what happens.

use quorate_cluster_sim::CLUSTER;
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
    #[cfg(feature = "mutants")]
    if std::env::var_os("MUTANT").is_some() {
        return quorate_sim::Simulation { simulate: with_mutant, ..CLUSTER }.main();
    }
    CLUSTER.main()
}

/// Runs a seed with the deliberate bug that `MUTANT` names.
#[cfg(feature = "mutants")]
fn with_mutant(seed: u64) -> quorate_sim::Report<quorate_cluster_sim::Counts> {
    let name = std::env::var("MUTANT").unwrap_or_default();
    let mutant = CLUSTER.mutants.iter().find(|mutant| mutant.name == name);
    CLUSTER.run_with(mutant.expect("MUTANT names a bug of the catalogue"), seed)
}
