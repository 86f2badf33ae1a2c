//! Stops the pods that a cluster or an agent has left running (`mini-kube stop-pods`).

use crate::arguments::StopPods;
use crate::print;
use quorate::{Cluster, Result};
use std::process::ExitCode;

pub(crate) async fn run(options: &StopPods) -> Result<ExitCode> {
    let mut builder = Cluster::builder().data_dir(&options.data_dir);
    if let Some(socket) = &options.docker {
        builder = builder.docker(socket);
    }
    Ok(match builder.stop_pods().await? {
        1 => print("stopped 1 pod\n"),
        pods => print(&format!("stopped {pods} pods\n")),
    })
}
