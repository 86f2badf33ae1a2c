//! Children of the probe, which run the same program with other steps.

use crate::output::say;
use std::process::{Child, Command, Stdio};

/// The argument that marks all processes of a case, so that the suite finds them.
fn token() -> Option<String> {
    std::env::args().find(|arg| arg.starts_with("token="))
}

/// Starts a child that runs these steps.
pub(crate) fn child(steps: &[&str]) -> Result<Child, String> {
    let program = std::env::current_exe().map_err(|error| error.to_string())?;
    let mut command = Command::new(program);
    command.args(token()).args(steps).stdin(Stdio::null());
    command.spawn().map_err(|error| error.to_string())
}

/// Starts a proper daemon: its parent has exited, it has its own session, and it ignores SIGTERM
/// and SIGHUP. Returns once it is running.
pub(crate) fn daemon() -> Result<(), String> {
    let steps = ["setsid", "ignore=15", "ignore=1", "spawn=ignore=15 ignore=1 setsid hang"];
    let status = child(&steps)?.wait().map_err(|error| error.to_string())?;
    if status.success() { Ok(()) } else { Err(format!("the daemon's parent ended with {status}")) }
}

/// Starts up to `most` children that hang, and prints how many could be started.
pub(crate) fn crowd(most: usize) -> Result<(), String> {
    let mut children: Vec<Child> = (0..most).map_while(|_| child(&["hang"]).ok()).collect();
    say(&format!("children {}", children.len()))?;
    for child in &mut children {
        // The child may have exited already.
        let _ = child.kill();
        let _ = child.wait();
    }
    Ok(())
}
