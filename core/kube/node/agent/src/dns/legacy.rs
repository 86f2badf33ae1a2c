//! The methods of earlier releases.

use crate::dns::DnsOptions;
use std::time::Duration;

impl DnsOptions {
    /// The former name of [`Self::upstream_timeout`].
    #[deprecated(note = "renamed to `upstream_timeout`")]
    #[must_use]
    pub fn patience(self, timeout: Duration) -> Self {
        self.upstream_timeout(timeout)
    }
}
