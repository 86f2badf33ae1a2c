//! Derives a task's state from the engine's description of the container. Pure.

use crate::engine::{Container, Phase};
use crate::journal::StopRecord;
use crate::signal::{KILL, TERM};
use quorate_executor::{ExitCause, ExitRecord, Observed, Started};

/// The engine reports a signal as this number plus the signal's.
const SIGNAL_EXIT_BASE: i32 = 128;

/// The state of a task, given the signals that were sent to it.
pub(crate) fn observed(container: &Container, note: Option<StopRecord>) -> Observed {
    match container.phase {
        Phase::Created if container.error.is_empty() => Observed::Created,
        Phase::Created => Observed::Exited(never_ran(container)),
        Phase::Running => Observed::Running(started(container)),
        Phase::Exited => Observed::Exited(exited(container, note.unwrap_or_default())),
        // It will never run again, so all that remains is its exit.
        Phase::Dying if container.started_ms == 0 => Observed::Absent,
        Phase::Dying => Observed::Exited(exited(container, note.unwrap_or_default())),
    }
}

/// When and how a running container was started.
pub(crate) fn started(container: &Container) -> Started {
    Started {
        started_ms: container.started_ms,
        pid: container.pid,
        external_id: format!("docker://{}", container.id),
    }
}

fn never_ran(container: &Container) -> ExitRecord {
    ExitRecord::ended(ExitCause::StartFailed(container.error.clone()), 0, container.created_ms)
}

fn exited(container: &Container, note: StopRecord) -> ExitRecord {
    let signal = signal(container, note);
    let cause = if is_out_of_memory(container, note) && signal == Some(KILL) {
        ExitCause::OutOfMemory { limit_bytes: container.memory_bytes }
    } else {
        ExitCause::Normal
    };
    ExitRecord {
        code: signal.is_none().then_some(container.exit_code),
        signal,
        cause,
        started_ms: container.started_ms,
        // The engine records the start with a delay, so a short task may seem to end before it.
        finished_ms: container.finished_ms.max(container.started_ms),
    }
}

/// Whether the kernel has killed a process of the container. If the engine does not tell, a SIGKILL
/// that this executor has not sent to a container with a memory limit is taken for that.
fn is_out_of_memory(container: &Container, note: StopRecord) -> bool {
    container.oom_killed
        || (container.hides_oom && container.memory_bytes.is_some() && !note.killed)
}

/// The signal that ended a container, if it is known.
fn signal(container: &Container, note: StopRecord) -> Option<i32> {
    let folded = container.exit_code - SIGNAL_EXIT_BASE;
    let known = match folded {
        KILL => note.killed || is_out_of_memory(container, note),
        other => note.termed && other == note.signal.unwrap_or(TERM),
    };
    known.then_some(folded)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn record(exit_code: i32, oom_killed: bool, note: StopRecord) -> ExitRecord {
        let (phase, memory_bytes) = (Phase::Exited, Some(64));
        let container =
            Container { phase, exit_code, oom_killed, memory_bytes, ..Container::default() };
        let Observed::Exited(record) = observed(&container, Some(note)) else { panic!() };
        record
    }

    #[test]
    fn an_exit_code_is_a_signal_only_if_that_signal_is_known_to_be_sent() {
        let killed = StopRecord { killed: true, ..StopRecord::default() };
        let termed = StopRecord { termed: true, ..StopRecord::default() };
        let of = |code, oom, note| {
            let record = record(code, oom, note);
            (record.code, record.signal)
        };
        assert_eq!(of(137, false, StopRecord::default()), (Some(137), None));
        assert_eq!(of(137, false, killed), (None, Some(9)));
        assert_eq!(of(137, false, termed), (Some(137), None));
        assert_eq!(of(143, false, termed), (None, Some(15)));
        let quit = StopRecord { signal: Some(3), ..termed };
        assert_eq!(of(131, false, quit), (None, Some(3)), "the signal that the image names");
        assert_eq!(of(143, false, quit), (Some(143), None));
        assert_eq!(of(143, false, StopRecord::default()), (Some(143), None));
        assert_eq!(of(0, false, killed), (Some(0), None), "it ended by itself before the kill");
        assert_eq!(of(137, true, StopRecord::default()), (None, Some(9)));
    }

    #[test]
    fn an_end_is_never_before_its_start() {
        let (phase, started_ms, finished_ms) = (Phase::Exited, 850, 847);
        let container = Container { phase, started_ms, finished_ms, ..Container::default() };
        let Observed::Exited(record) = observed(&container, None) else { panic!() };
        assert_eq!((record.started_ms, record.finished_ms), (850, 850));
    }

    #[test]
    fn out_of_memory_names_the_limit_and_needs_the_kill() {
        let limit_bytes = Some(64);
        assert_eq!(
            record(137, true, StopRecord::default()).cause,
            ExitCause::OutOfMemory { limit_bytes }
        );
        // A child ran out of memory, and the task then exited by itself.
        assert_eq!(record(1, true, StopRecord::default()).cause, ExitCause::Normal);
    }

    #[test]
    fn a_container_that_never_ran_is_no_exit_with_a_code() {
        let error = "no such file".to_owned();
        let container = Container { error, exit_code: 127, ..Container::default() };
        let Observed::Exited(record) = observed(&container, None) else { panic!() };
        assert_eq!(record.code, None);
        assert_eq!(record.cause, ExitCause::StartFailed("no such file".to_owned()));
    }
}
