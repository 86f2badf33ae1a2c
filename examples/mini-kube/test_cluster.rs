//! Runs a command against a cluster in memory, which ends with it.

use crate::arguments::TestCluster;
use quorate::{Cluster, Result, ServeOptions};
use rustix::process::{Pid, Signal, getpgrp, kill_process};
use rustix::termios::tcgetpgrp;
use std::io::{ErrorKind, Write};
use std::os::unix::process::ExitStatusExt;
use std::process::ExitCode;
use tokio::process::Command;
use tokio::signal::unix::{SignalKind, signal};

/// Returns the command's exit status, as a shell does.
pub(crate) async fn run(options: &TestCluster) -> Result<ExitCode> {
    let (program, arguments) = options.command.split_first().ok_or("name a command after --")?;
    let (mut terminate, mut hangup) =
        (signal(SignalKind::terminate())?, signal(SignalKind::hangup())?);
    let dir = tempfile::tempdir()?;
    let kubeconfig = dir.path().join("kubeconfig");
    let api = ServeOptions::new("127.0.0.1:0").tls().kubeconfig(&kubeconfig);
    let builder = Cluster::builder().disable(quorate::Component::ServiceProxy).serve(api);
    let builder = if options.bare {
        builder.bare()
    } else {
        builder.simulated_nodes(options.simulated_nodes)
    };
    let cluster = builder.start().await?;

    let (mut interrupt, mut quit) = (signal(SignalKind::interrupt())?, signal(SignalKind::quit())?);
    let mut command = Command::new(program);
    command.args(arguments).env("KUBECONFIG", kubeconfig).env("USE_EXISTING_CLUSTER", "true");
    // In a pod, clients would find the cluster that runs the tests.
    command.env_remove("KUBERNETES_SERVICE_HOST").env_remove("KUBERNETES_SERVICE_PORT");
    let mut child = match command.spawn() {
        Ok(child) => child,
        Err(error) => {
            writeln!(std::io::stderr(), "error: cannot run {}: {error}", program.display())?;
            return Ok(ExitCode::from(if error.kind() == ErrorKind::NotFound { 127 } else { 126 }));
        }
    };
    let status = loop {
        let received = tokio::select! {
            status = child.wait() => break status?,
            _ = terminate.recv() => Signal::TERM,
            _ = hangup.recv() => Signal::HUP,
            _ = interrupt.recv() => Signal::INT,
            _ = quit.recv() => Signal::QUIT,
        };
        // A terminal sends these to the command as well, which may take a second one as the order to skip its cleanup.
        if [Signal::INT, Signal::QUIT].contains(&received) && is_in_foreground() {
            continue;
        }
        if let Some(pid) = child.id().and_then(|id| Pid::from_raw(id.cast_signed())) {
            kill_process(pid, received).map_err(std::io::Error::from)?;
        }
    };
    cluster.shutdown().await?;
    let code = status.code().or(status.signal().map(|signal| 128 + signal));
    Ok(code.and_then(|code| u8::try_from(code).ok()).map_or(ExitCode::FAILURE, ExitCode::from))
}

fn is_in_foreground() -> bool {
    std::fs::File::open("/dev/tty").is_ok_and(|terminal| tcgetpgrp(terminal) == Ok(getpgrp()))
}
