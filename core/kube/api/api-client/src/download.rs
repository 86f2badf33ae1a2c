//! Responses that are too large to be read at once.

use crate::channel::{Answer, ConnectionGuard};
use crate::{Call, Channel, Unanswered};
use bytes::Bytes;
use http_body_util::BodyExt;
use hyper::StatusCode;
use hyper::body::Incoming;
use quorate_seams::{SharedClock, timeout};
use std::fmt;
use std::time::Duration;

/// A response that stalls for this long counts as broken.
const IDLE_TIMEOUT: Duration = Duration::from_secs(60);

/// A response that is read piece by piece.
pub struct Download {
    status: StatusCode,
    body: Incoming,
    clock: SharedClock,
    _guard: ConnectionGuard,
}

impl fmt::Debug for Download {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Download").field("status", &self.status).finish_non_exhaustive()
    }
}

impl Channel {
    /// Sends a request; returns the response as soon as it starts.
    ///
    /// # Errors
    /// No server responds in time.
    pub async fn download(&self, call: &Call) -> Result<Download, Unanswered> {
        let Answer { response, guard } = self.send(call).await?;
        let (status, clock) = (response.status(), self.clock().clone());
        Ok(Download { status, body: response.into_body(), clock, _guard: guard })
    }
}

impl Download {
    /// The status code of the response.
    #[must_use]
    pub fn status(&self) -> StatusCode {
        self.status
    }

    /// The next piece; `None` at the end.
    ///
    /// # Errors
    /// The connection was lost, or no data has come for a minute.
    pub async fn next(&mut self) -> std::io::Result<Option<Bytes>> {
        loop {
            let frame = timeout(&*self.clock, IDLE_TIMEOUT, self.body.frame()).await;
            let silent = || std::io::Error::other("timed out waiting for data");
            match frame.ok_or_else(silent)? {
                None => return Ok(None),
                Some(Err(error)) => return Err(std::io::Error::other(error)),
                Some(Ok(frame)) => {
                    if let Ok(data) = frame.into_data() {
                        return Ok(Some(data));
                    }
                }
            }
        }
    }
}
