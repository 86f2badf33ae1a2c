//! Probes that run a command in the container.

use super::Subject;
use futures::StreamExt;
use quorate_executor::{ExecEvent, ExecSpec};

/// How much of the command's output an error message contains, in bytes.
const MAX_OUTPUT_BYTES: usize = 1024;

/// Runs a command in the task, which must exit with 0. The error contains the exit code and the output.
pub(super) async fn succeed(subject: &Subject, command: &[String]) -> Result<(), String> {
    let failed = |reason: &dyn std::fmt::Display| format!("command {command:?}: {reason}");
    let executor = subject.executor.as_ref().ok_or_else(|| failed(&"there is no executor"))?;
    let spec = ExecSpec { command: command.to_vec(), ..ExecSpec::default() };
    let session = executor.exec(&subject.task, &spec).await.map_err(|error| failed(&error))?;
    let mut events = session.events;
    let mut said = Vec::new();
    while let Some(event) = events.next().await {
        match event.map_err(|error| failed(&error))? {
            ExecEvent::Exited(0) => return Ok(()),
            ExecEvent::Exited(code) => {
                let said = String::from_utf8_lossy(&said);
                return Err(failed(&format!("exit code {code}: {}", said.trim())));
            }
            ExecEvent::Stdout(bytes) | ExecEvent::Stderr(bytes) => {
                let room = MAX_OUTPUT_BYTES - said.len();
                said.extend_from_slice(&bytes[..bytes.len().min(room)]);
            }
            _ => {}
        }
    }
    Err(failed(&"its exit code is unknown"))
}
