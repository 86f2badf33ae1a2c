//! The check that a program which needs TLS has a provider for rustls.

use crate::Error;

/// Fails with an error that names the features to turn on. A start calls this before it writes or waits for anything.
pub(crate) fn require_provider() -> Result<(), Error> {
    quorate_tls::provider().map(drop).map_err(Error::other)
}
