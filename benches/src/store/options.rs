//! Command-line options.

use super::phase::Phases;
use std::path::PathBuf;
use std::time::Duration;

/// The scenarios of `all`.
pub(super) const SCENARIOS: [&str; 7] =
    ["put", "range", "mixed", "watch", "lease", "restart", "large-list"];

#[derive(Clone, Debug, clap::Args)]
pub(crate) struct Options {
    /// What to measure; all leaves out machine, soak and large, which take minutes.
    #[arg(value_parser = [&SCENARIOS[..], &["all", "machine", "soak", "large"]].concat(), required = true)]
    pub(crate) scenarios: Vec<String>,
    /// Fewer and shorter rounds with less data.
    #[arg(long)]
    pub(crate) quick: bool,
    /// Number of rounds, in each of which all sides are measured; 3 with --quick.
    #[arg(long, value_name = "N", default_value_t = 5, default_value_if("quick", "true", "3"))]
    pub(crate) rounds: usize,
    /// Duration of each measurement.
    #[arg(long, value_name = "N")]
    seconds: Option<u64>,
    /// Number of keys in the large store (default: 10 million; 1 million with --quick).
    #[arg(long, value_name = "N")]
    keys: Option<u64>,
    /// Number of connections that the clients of a load share.
    #[arg(long, value_name = "N", default_value_t = 100)]
    pub(crate) connections: usize,
    /// The directory for the data of all sides.
    #[arg(long, env = "BENCH_DIR", default_value_os_t = std::env::temp_dir())]
    pub(crate) dir: PathBuf,
    /// Omit etcd.
    #[arg(long)]
    pub(crate) ours_only: bool,
    /// Omit measurements in this process.
    #[arg(long)]
    pub(crate) grpc_only: bool,
}

impl Options {
    pub(crate) fn keys(&self) -> u64 {
        self.keys.unwrap_or(if self.quick { 1_000_000 } else { 10_000_000 }).max(1)
    }

    pub(crate) fn phases(&self) -> Phases {
        Phases { warm: Duration::from_secs(1), measured: self.duration(2, 5) }
    }

    /// The duration of a measurement that has these defaults, in seconds.
    pub(crate) fn duration(&self, quick: u64, full: u64) -> Duration {
        Duration::from_secs(self.seconds.unwrap_or(if self.quick { quick } else { full }))
    }
}
