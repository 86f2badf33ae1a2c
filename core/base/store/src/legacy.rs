//! What exists only for programs that were written for earlier releases.

use crate::{ProgressRequester, WatchRequest};

/// The former name of [`ProgressRequester`].
#[deprecated(note = "renamed to `ProgressRequester`")]
pub type ProgressBell = ProgressRequester;

impl ProgressRequester {
    /// The former name of [`Self::request`].
    #[deprecated(note = "renamed to `request`")]
    pub fn ring(&self) {
        self.request();
    }
}

impl WatchRequest {
    /// The former name of [`Self::with_progress_requester`].
    #[deprecated(note = "renamed to `with_progress_requester`")]
    #[must_use]
    #[doc(hidden)]
    pub fn with_bell(self, requester: &ProgressRequester) -> Self {
        self.with_progress_requester(requester)
    }
}

#[cfg(any(test, feature = "conformance"))]
impl crate::conformance::Fixture {
    /// The former name of [`Self::with_timeout`].
    #[deprecated(note = "use `with_timeout`")]
    #[must_use]
    pub fn with_patience(self, timeout: std::time::Duration) -> Self {
        self.with_timeout(timeout)
    }
}
