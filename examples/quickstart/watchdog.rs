//! A second process that stops the demo's pods if the demo is killed: pods outlive the program that has started them.

use crate::report::Failure;
use quorate::Cluster;
use std::io;
use std::os::unix::process::{CommandExt, parent_id};
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

const FLAG: &str = "--watchdog";

pub(crate) struct Watchdog(Child);

impl Watchdog {
    pub(crate) fn start(data: &Path) -> io::Result<Self> {
        let mut command = Command::new(std::env::current_exe()?);
        command.arg(FLAG).arg(std::process::id().to_string()).arg(data);
        // Signals to the demo's process group do not reach it.
        command.process_group(0).stdin(Stdio::null()).stdout(Stdio::null()).spawn().map(Self)
    }

    /// Ends the watchdog, after the demo has stopped its pods itself.
    pub(crate) fn dismiss(mut self) -> io::Result<()> {
        self.0.kill()?;
        self.0.wait().map(drop)
    }
}

/// If this process is a watchdog: waits for the end of the demo, and stops its pods.
#[allow(clippy::disallowed_methods, reason = "the watchdog observes the demo from outside")]
pub(crate) async fn watch() -> Option<Result<(), Failure>> {
    let arguments: Vec<_> = std::env::args_os().collect();
    let [_, flag, demo, data] = &arguments[..] else { return None };
    if flag != FLAG {
        return None;
    }
    while *demo == *parent_id().to_string() {
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    Some(
        Cluster::builder()
            .data_dir(data)
            .offline()
            .stop_pods()
            .await
            .map(drop)
            .map_err(Failure::from),
    )
}
