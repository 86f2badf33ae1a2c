//! Checks whether this machine can run a server or an agent.

use crate::arguments::{Doctor, Role};
use crate::print;
use quorate::agent::PodAddresses;
use quorate::{Cluster, Error, Result};

/// Where the package keeps its data.
const SYSTEM_DIR: &str = "/var/lib/mini-kube";

/// Returns the report, or prints it and fails.
pub(crate) async fn run(options: &Doctor) -> Result<String> {
    let usual = if PodAddresses::may_have_networks() { SYSTEM_DIR } else { "." };
    let builder = Cluster::builder().data_dir(options.data_dir.clone().unwrap_or(usual.into()));
    let mut doctor = options.node.configure(builder).ports(options.node.ports()).doctor().await;
    if options.role == Role::Server {
        doctor = doctor.server(options.port);
    }
    let report = doctor.run().await;
    if report.is_ok() {
        return Ok(report.to_string());
    }
    print(&report.to_string());
    Err(Error::other("this machine is not ready: apply the remedies of the checks that failed"))
}
