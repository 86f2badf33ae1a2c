//! `quorate-bench store`: the store in this process.
//!
//! The comparison with etcd is in `benches/peers`.

mod data;
pub(crate) mod in_process;
pub(crate) mod load;
mod machine;

use crate::Outcome;
use load::Load;
use std::path::PathBuf;
use std::time::Duration;

/// The scenarios of `all`.
const SCENARIOS: [&str; 2] = ["put", "range"];

#[derive(Debug, clap::Args)]
pub(crate) struct Options {
    /// What to measure; all leaves out machine, which takes minutes.
    #[arg(value_parser = [&SCENARIOS[..], &["all", "machine"]].concat(), default_value = "all")]
    scenarios: Vec<String>,
    /// How often to measure.
    #[arg(long, value_name = "N", default_value_t = 3)]
    rounds: usize,
    /// Duration of each load.
    #[arg(long, value_name = "N", default_value_t = 2)]
    seconds: u64,
    /// The sizes of cluster for `machine`.
    #[arg(long, value_name = "N,..", value_delimiter = ',', default_value = "1,3", value_parser = clap::value_parser!(u8).range(1..=7))]
    members: Vec<u8>,
    /// The directory for all data.
    #[arg(long, env = "BENCH_DIR", default_value_os_t = std::env::temp_dir())]
    dir: PathBuf,
}

impl Options {
    /// A load on members in this process.
    fn load(&self, clients: u64) -> Load {
        Load { clients, duration: Duration::from_secs(self.seconds) }
    }
}

pub(crate) async fn run(options: Options) -> Outcome<()> {
    for scenario in crate::expand(&options.scenarios, &SCENARIOS) {
        match scenario {
            "put" => in_process::put(&options).await?,
            "range" => in_process::range(&options).await?,
            _ => machine::run(&options).await?,
        }
    }
    Ok(())
}
