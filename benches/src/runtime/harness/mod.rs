//! What the scenarios share that run each instance in a process of its own. Such a process is this program with a hidden
//! subcommand. It reads requests from its input and writes answers or events to its output, as lines of JSON.

mod cluster;
mod instance;
mod process;

pub(super) use cluster::{Cluster, SEEDS, this_program};
pub(super) use instance::{Role, log_if_asked};

use crate::Outcome;
use std::time::Duration;
use tokio::time::{sleep, timeout};

pub(super) const WAIT_LIMIT: Duration = Duration::from_secs(120);
pub(super) const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Calls `find` until it returns a value. `fault` is the error if that takes too long.
pub(super) async fn poll<T>(
    fault: &str,
    interval: Duration,
    mut find: impl AsyncFnMut() -> Outcome<Option<T>>,
) -> Outcome<T> {
    let polls = async {
        loop {
            if let Some(found) = find().await? {
                return Ok(found);
            }
            sleep(interval).await;
        }
    };
    timeout(WAIT_LIMIT, polls).await.map_err(|_| format!("{fault} after {WAIT_LIMIT:?}"))?
}
