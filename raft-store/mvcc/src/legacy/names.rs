//! The names of earlier releases.

use crate::{Applied, Error, Mvcc, WatchItem, supported_version};
use quorate_types::ClusterId;

/// The former name of [`WatchItem`].
#[deprecated(note = "renamed to `WatchItem`")]
pub type Told = WatchItem;

/// The former name of [`supported_version`].
#[deprecated(note = "renamed to `supported_version`")]
#[must_use]
pub fn spoken_version() -> u8 {
    supported_version()
}

impl Mvcc {
    /// The former name of [`Mvcc::bootstrap`].
    #[deprecated(note = "renamed to `bootstrap`")]
    pub fn found(&self, cluster: ClusterId, applied: Applied) -> Result<(), Error> {
        self.bootstrap(cluster, applied)
    }
}
