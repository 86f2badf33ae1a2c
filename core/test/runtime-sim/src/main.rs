//! Runs seeds of the runtime and prints their results; see `--help`. `RUST_LOG=info` adds the log of all instances.

use quorate_sim::{Report, Simulation, mutant};
use quorate_simulation::Counts;
use std::ops::Add;
use std::process::ExitCode;
use tracing_subscriber::EnvFilter;

/// A run allocates constantly, from a single thread.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

const RUNTIME: Simulation<Counts> = Simulation {
    subject: "the instances of an application",
    target: "sim-runtime",
    simulate,
    sum: Counts::add,
    mutants: &[
        mutant("deadline-without-a-leader", "an instance that is cut off extends its deadlines"),
        mutant("forget-task-fence", "the commands of an owner do not carry its grant"),
        mutant("found-without-all", "seeds found a cluster without those that do not answer"),
        mutant("grant-outlives-lease", "an owner works on when its lease has ended"),
        mutant("ignore-fence", "a command is applied whatever its fence"),
        mutant("ignore-sessions", "a repeated command is applied again"),
        mutant("no-failover", "the items of a lost instance get no new owner"),
        mutant("replace-before-the-deadline", "a lost workload is replaced while it may run"),
        mutant("restore-forgets-deadlines", "after a restore, a workload starts while it may run"),
        mutant("stop-keeps-the-vote", "a stopping voter does not ask the leader for a successor"),
        mutant("stop-waits-for-ever", "a stopping voter waits for the leader without a limit"),
    ],
};

fn main() -> Result<ExitCode, Box<dyn std::error::Error>> {
    if let Ok(filter) = EnvFilter::try_from_default_env() {
        // The simulation's own lines have the virtual time.
        tracing_subscriber::fmt().with_env_filter(filter).without_time().init();
    }
    RUNTIME.main()
}

fn simulate(seed: u64) -> Report<Counts> {
    let report = quorate_runtime_sim::simulation().run_on_this_thread(seed);
    Report {
        seed,
        hash: report.hash,
        violations: report.violations.iter().map(ToString::to_string).collect(),
        counts: report.counts,
        plan: report.events.join("\n"),
    }
}
