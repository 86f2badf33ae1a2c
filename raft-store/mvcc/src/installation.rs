//! How far the installation of a snapshot has come. Most of its time goes into the key index.

/// The progress of [`crate::Mvcc::install`].
#[doc(hidden)]
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Installation {
    /// The changes that have been indexed. This number rises with every step.
    pub changes: u64,
    /// The keys that exist after those changes.
    pub(crate) keys: u64,
    /// The keys of the whole snapshot; 0 if a release up to 0.3 has written it.
    pub(crate) total_keys: u64,
}

impl Installation {
    /// An estimate, which stays below 100.
    #[must_use]
    pub fn percent(self) -> u64 {
        (100 * self.keys).checked_div(self.total_keys).unwrap_or(0).min(99)
    }
}
