//! Checks whether this machine can run a server or an agent.

use crate::arguments::{Doctor, Role};
use crate::print;
use quorate::agent::PodAddresses;
use quorate::{Error, Result};

/// Where the package keeps its data.
const SYSTEM_DIR: &str = "/var/lib/mini-kube";

/// Returns the report, or prints it and fails.
pub(crate) async fn run(options: &Doctor) -> Result<String> {
    let usual = if PodAddresses::may_have_networks() { SYSTEM_DIR } else { "." };
    let mut doctor = quorate::doctor::Doctor::new(options.data_dir.clone().unwrap_or(usual.into()));
    doctor =
        doctor.ports(options.node.ports()).network_backend(options.node.network_backend.clone());
    if options.role == Role::Server {
        doctor = doctor.server(options.port);
    }
    if let Some(socket) = &options.node.docker {
        doctor = doctor.docker(socket);
    }
    let report = doctor.run().await;
    if report.is_ok() {
        return Ok(report.to_string());
    }
    print(&report.to_string());
    Err(Error::other("this machine is not ready: apply the remedies of the checks that failed"))
}
