//! Repeats the reads that Podman cannot answer while a container starts, exits or is removed.

use super::convert::fault;
use super::{EngineError, EngineResult};
use quorate_seams::{Moment, sleep_until};
use std::time::Duration;

/// Podman's states for a container that is being started, and one that is being cleaned up. Docker's
/// API lacks them, so bollard cannot parse the response.
const TRANSIENT_STATES: [&str; 2] = ["`initialized`", "`stopped`"];

/// Words in Podman's internal errors for a container that exits (its issue 16383) or is removed while
/// it is inspected. A list inspects every container.
const TRANSIENT_ERRORS: [&str; 3] =
    ["/cgroup: no such process", "no such container", "container has already been removed"];

const RETRIES: u32 = 500;
const RETRY_INTERVAL: Duration = Duration::from_millis(10);

/// Repeats a request without effects while it fails for one of these reasons.
pub(super) async fn settled<T, Answer>(ask: impl Fn() -> Answer) -> EngineResult<T>
where
    Answer: Future<Output = Result<T, bollard::errors::Error>>,
{
    for _ in 0..RETRIES {
        match ask().await.map_err(fault) {
            Err(error) if is_transient(&error) => {}
            answer => return answer,
        }
        sleep_until(Moment::now() + RETRY_INTERVAL).await;
    }
    ask().await.map_err(fault)
}

fn is_transient(error: &EngineError) -> bool {
    match error {
        EngineError::Lost(why) => TRANSIENT_STATES.iter().any(|it| why.contains(it)),
        EngineError::Failed(why) => TRANSIENT_ERRORS.iter().any(|it| why.contains(it)),
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use bollard::errors::Error::DockerResponseServerError;
    use std::cell::Cell;
    use std::future::ready;

    async fn failing_once(status_code: u16, message: &str) -> EngineResult<()> {
        let error = DockerResponseServerError { status_code, message: message.to_owned() };
        let next = Cell::new(Err(error));
        settled(|| ready(next.replace(Ok(())))).await
    }

    #[tokio::test]
    async fn a_read_that_races_with_an_exit_or_a_removal_is_repeated() {
        for message in [
            "read /proc/1570/cgroup: no such process",
            "container 4f1c does not exist in database: no such container",
            "container 4f1c is not valid: container has already been removed",
        ] {
            assert_eq!(failing_once(500, message).await, Ok(()));
        }
    }

    #[tokio::test]
    async fn other_errors_are_returned_at_once() {
        let (missing, full) = ("no such container", "no space left on device");
        assert_eq!(failing_once(404, missing).await, Err(EngineError::Missing(missing.to_owned())));
        assert_eq!(failing_once(500, full).await, Err(EngineError::Failed(full.to_owned())));
    }
}
