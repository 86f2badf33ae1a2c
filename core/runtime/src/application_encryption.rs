//! Begins to encrypt the values of maps and of the store.
//!
//! Release 0.5 can read such values, but neither compares them nor rewrites them with a new key. So they stay plain while
//! that release may run.

use crate::Task;
use quorate_encryption::Encryption;
use quorate_machine::unstable::allows_release_0_5;
use quorate_seams::{SharedClock, spawn};
use quorate_store::{Error, SharedStore};
use std::time::Duration;

const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Returns the task that does it later, if it cannot be done now.
pub(crate) async fn begin(
    store: SharedStore,
    keys: Encryption,
    clock: SharedClock,
) -> Result<Option<Task<()>>, Error> {
    if !allows_release_0_5(&*store).await? {
        keys.cover_application();
        return Ok(None);
    }
    Ok(Some(spawn(async move {
        while allows_release_0_5(&*store).await != Ok(false) {
            clock.tick(POLL_INTERVAL).await;
        }
        keys.cover_application();
    })))
}
