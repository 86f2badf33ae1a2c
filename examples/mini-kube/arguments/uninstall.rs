//! Arguments of `mini-kube uninstall`.

use super::common::values;
use clap::Args;
use clap::builder::{PathBufValueParser, TypedValueParser};
use std::path::PathBuf;

#[derive(Debug, PartialEq, Eq, Args)]
pub(crate) struct Uninstall {
    /// Data directory of a cluster or an agent, which must not be running (default: those of the
    /// services mini-kube-server and mini-kube-agent, which are stopped and disabled).
    #[arg(long, value_name = "DIR")]
    pub(crate) data_dir: Option<PathBuf>,
    /// Docker Engine of the pods with containers (default: the one in a service's configuration).
    #[arg(long, value_name = "SOCKET", value_parser = PathBufValueParser::new().try_map(values::socket))]
    pub(crate) docker: Option<PathBuf>,
    /// Also delete the data directory with everything in it: the store, keys, logs and local
    /// volumes; and the images that its nodes have pulled.
    #[arg(long)]
    pub(crate) delete_data: bool,
    /// Go on although the other servers lose their majority.
    #[arg(long)]
    pub(crate) force: bool,
}
