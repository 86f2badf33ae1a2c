//! Arguments of `mini-kube test`.

use clap::Args;
use std::ffi::OsString;

#[derive(Debug, PartialEq, Eq, Args)]
pub(crate) struct TestCluster {
    /// Serve only the API: no controllers, no scheduler and no nodes.
    #[arg(long)]
    pub(crate) bare: bool,
    /// Number of simulated nodes, whose pods only report that they run.
    #[arg(long, value_name = "N", default_value_t = 1)]
    pub(crate) simulated_nodes: u32,
    /// The program and its arguments.
    #[arg(last = true, required = true)]
    pub(crate) command: Vec<OsString>,
}
