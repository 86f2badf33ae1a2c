//! Keeps a port's certificate valid.

use crate::remote::Secret;
use quorate_seams::sync::Mutex;
use quorate_seams::{Clock, SharedClock, WallTime};
use quorate_transport::{SharedPort, TlsError};
use std::sync::Arc;
use std::time::Duration;

/// A certificate is valid from 1970 on, so clocks may differ by this much, less its age.
const LIFETIME: Duration = Duration::from_hours(366 * 24);
const RENEW_AFTER: Duration = Duration::from_hours(24);
/// The wall clock may be set at any time, so a renewal cannot be scheduled ahead.
const CHECK_INTERVAL: Duration = Duration::from_secs(10);

#[derive(Debug)]
pub(super) struct Certificate {
    port: SharedPort,
    clock: SharedClock,
    issued: Mutex<Issued>,
}

#[derive(Debug)]
struct Issued {
    secret: Secret,
    expires: WallTime,
}

/// When a certificate expires that is issued now.
pub(super) fn expiry(clock: &dyn Clock) -> WallTime {
    WallTime(clock.wall().0 + LIFETIME)
}

impl Certificate {
    pub(super) fn new(
        port: SharedPort,
        secret: Secret,
        expires: WallTime,
        clock: SharedClock,
    ) -> Self {
        Self { port, clock, issued: Mutex::new(Issued { secret, expires }) }
    }

    pub(super) fn set_secret(&self, secret: &Secret) -> Result<(), TlsError> {
        let mut issued = self.issued.lock();
        let expires = expiry(&*self.clock);
        self.port.reissue(&secret.keys, expires)?;
        *issued = Issued { secret: secret.clone(), expires };
        Ok(())
    }

    pub(super) async fn keep_renewed(self: Arc<Self>) {
        loop {
            if let Err(error) = self.renew_if_due() {
                tracing::warn!(%error, "cannot renew the instance's certificate, retrying");
            }
            self.clock.tick(CHECK_INTERVAL).await;
        }
    }

    fn renew_if_due(&self) -> Result<(), TlsError> {
        let mut issued = self.issued.lock();
        let expires = expiry(&*self.clock);
        if expires.0.abs_diff(issued.expires.0) >= RENEW_AFTER {
            self.port.reissue(&issued.secret.keys, expires)?;
            issued.expires = expires;
        }
        Ok(())
    }
}
