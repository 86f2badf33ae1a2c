//! Kills a command at its timeout. Engines have no call for that, but they name its process.

use crate::calls::Calls;
use crate::engine::EngineResult;
use futures::StreamExt;
use quorate_executor::procfs::{Process, kill_command};
use quorate_executor::{ExecEvent, ExecSession};
use quorate_seams::{spawn_blocking, spawn_detached};
use std::time::Duration;

/// How often and at which interval to ask for the process. A busy engine may not have started it yet.
const POLLS: usize = 240;
const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// Starts a timer for the command with this ID, which outlasts its session.
pub(crate) fn enforce(
    session: ExecSession,
    calls: Calls,
    id: String,
    timeout: Duration,
) -> ExecSession {
    let timer = spawn_detached(async move {
        calls.clock.sleep(timeout).await;
        if let Err(error) = kill(&calls, &id).await {
            tracing::debug!(%error, "cannot find a command that has timed out");
        }
    });
    let events = session.events.inspect(move |event| {
        if matches!(event, Ok(ExecEvent::Exited(_))) {
            timer.abort();
        }
    });
    ExecSession { events: events.boxed(), ..session }
}

async fn kill(calls: &Calls, id: &str) -> EngineResult<()> {
    for _ in 0..POLLS {
        if let Some((pid, container)) = calls.ask(calls.engine.exec_process(id)).await? {
            spawn_blocking(move || find(pid, &container).into_iter().for_each(kill_command)).await;
            break;
        }
        calls.clock.sleep(POLL_INTERVAL).await;
    }
    Ok(())
}

/// If the engine has another machine or PID namespace, the number is that of some other process.
fn find(pid: i32, container: &str) -> Option<Process> {
    let process = Process::read(pid)?;
    let groups = std::fs::read_to_string(format!("/proc/{pid}/cgroup")).ok()?;
    (!container.is_empty() && groups.contains(container)).then_some(process)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_process_outside_of_the_container_is_not_the_command() {
        let own = std::process::id().try_into().unwrap();
        assert_eq!([find(own, &"5e".repeat(32)), find(own, "")], [None, None]);
    }
}
