//! `quorate-bench store`: the store in this process, and `quorate-etcd` over gRPC.
//!
//! The comparison with etcd is in `benches/peers`.

mod data;
mod in_process;
mod large;
mod large_list;
mod lease;
mod load;
mod machine;
mod restart;
mod server;
mod watch;

use crate::Outcome;
use load::Load;
use std::path::PathBuf;
use std::time::Duration;

/// The scenarios of `all`.
const SCENARIOS: [&str; 6] = ["put", "range", "watch", "lease", "restart", "large-list"];

#[derive(Debug, clap::Args)]
pub(crate) struct Options {
    /// What to measure; all leaves out machine and large, which take minutes.
    #[arg(value_parser = [&SCENARIOS[..], &["all", "machine", "large"]].concat(), default_value = "all")]
    scenarios: Vec<String>,
    /// How often to measure.
    #[arg(long, value_name = "N", default_value_t = 3)]
    rounds: usize,
    /// Duration of each load (default: 2; for large: 40).
    #[arg(long, value_name = "N")]
    seconds: Option<u64>,
    /// Number of keys for restart (100,000), large-list (15,000) and large (10 million).
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..))]
    keys: Option<u64>,
    /// The directory for all data.
    #[arg(long, env = "BENCH_DIR", default_value_os_t = std::env::temp_dir())]
    dir: PathBuf,
}

impl Options {
    /// A load on members in this process.
    fn load(&self, clients: u64) -> Load {
        let duration = Duration::from_secs(self.seconds.unwrap_or(2));
        Load { clients, duration, pid: std::process::id() }
    }
}

pub(crate) async fn run(options: Options) -> Outcome<()> {
    for scenario in crate::expand(&options.scenarios, &SCENARIOS) {
        match scenario {
            "put" => in_process::put(&options).await?,
            "range" => in_process::range(&options).await?,
            "watch" => watch::run(&options).await?,
            "lease" => lease::run(&options).await?,
            "restart" => restart::run(&options).await?,
            "machine" => machine::run(&options).await?,
            "large" => large::run(&options).await?,
            _ => large_list::run(&options).await?,
        }
    }
    Ok(())
}
