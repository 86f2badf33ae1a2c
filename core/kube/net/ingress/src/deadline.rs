//! The time limit for the head of a pod's response.
//!
//! Most pods respond only once they have received everything. So the limit starts again with each part of the body.

use crate::settings::Settings;
use crate::upload::Upload;
use quorate_seams::{Clock, Monotonic};
use std::pin::pin;

/// The limit for one attempt.
#[derive(Debug)]
pub(crate) struct Deadline<'r> {
    pub(crate) begun: Monotonic,
    pub(crate) settings: &'r Settings,
    pub(crate) upload: Option<&'r Upload>,
}

impl Deadline<'_> {
    /// Waits for a response; `None` if the time is up before.
    pub(crate) async fn wait<F: Future>(self, clock: &dyn Clock, response: F) -> Option<F::Output> {
        let mut response = pin!(response);
        // The end of the upload may bring the deadline forward, and wakes nobody here.
        let mut check = self.at().min(self.begun + self.settings.read_timeout);
        loop {
            tokio::select! {
                biased;
                response = &mut response => return Some(response),
                () = clock.sleep_until(check) => {}
            }
            if self.at() <= check {
                return None;
            }
            check = self.at().min(check + self.settings.read_timeout);
        }
    }

    /// When the time is up, unless more of the body is sent until then.
    fn at(&self) -> Monotonic {
        let Some(upload) = self.upload else { return self.begun + self.settings.read_timeout };
        let limit = if upload.is_complete() {
            self.settings.read_timeout
        } else {
            self.settings.send_timeout
        };
        upload.last_read().max(self.begun) + limit
    }
}
