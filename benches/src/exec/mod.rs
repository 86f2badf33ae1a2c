//! Benches of single executors and of the agent without a cluster: `quorate-bench exec process`,
//! `wasm`, `docker` and `agent`.

mod agent;
mod docker;
mod process;
mod task;
mod wasm;

use crate::Outcome;

#[derive(Clone, Copy, Debug, clap::ValueEnum)]
pub(crate) enum Subject {
    Process,
    Docker,
    Wasm,
    Agent,
}

pub(crate) async fn run(subject: Subject) -> Outcome<()> {
    match subject {
        Subject::Process => process::run().await,
        Subject::Docker => docker::run().await,
        Subject::Wasm => wasm::run().await,
        Subject::Agent => agent::run().await,
    }
}
