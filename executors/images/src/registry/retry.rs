//! Which failures are worth another attempt within a pull, and when.

use super::http::HttpResponse;
use crate::Failure;
use hyper::header::RETRY_AFTER;
use quorate_seams::Backoff;
use std::io::{self, ErrorKind};
use std::time::Duration;

/// The wait if the registry names none.
pub(super) const BACKOFF: Backoff =
    Backoff { base: Duration::from_millis(100), limit: Duration::from_secs(5) };
/// A longer wait is left to the back-off of the pod, whose status shows the cause meanwhile.
const MAX_RETRY_AFTER: Duration = Duration::from_secs(60);
const MAX_ERROR_BYTES: u64 = 1 << 16;

pub(super) enum Retry {
    Never,
    /// Only to save a download that has made progress.
    IfBegun,
    WithBackoff,
    After(Duration),
}

pub(super) struct FailedAttempt {
    pub(super) failure: Failure,
    pub(super) retry: Retry,
}

impl From<Failure> for FailedAttempt {
    fn from(failure: Failure) -> Self {
        Self { failure, retry: Retry::Never }
    }
}

impl FailedAttempt {
    /// An error of the network.
    pub(super) fn io(what: impl ToString, error: io::Error) -> Self {
        let retry = match error.kind() {
            ErrorKind::FileTooLarge => Retry::Never,
            ErrorKind::UnexpectedEof | ErrorKind::ConnectionReset => Retry::WithBackoff,
            _ => Retry::IfBegun,
        };
        Self { failure: Failure::io(what.to_string())(error), retry }
    }

    /// An unexpected status, with the server's explanation if it is in the protocol's form.
    pub(super) async fn status(what: String, answer: HttpResponse) -> Self {
        let after = answer.header(RETRY_AFTER).and_then(|seconds| seconds.parse().ok());
        let retry = match (answer.status, after.map(Duration::from_secs)) {
            (408 | 429 | 500 | 502.., None) => Retry::WithBackoff,
            (408 | 429 | 500 | 502.., Some(wait)) if wait <= MAX_RETRY_AFTER => Retry::After(wait),
            _ => Retry::Never,
        };
        let mut text = format!("the server responded with {}", answer.status);
        let body = answer.bytes(MAX_ERROR_BYTES).await.unwrap_or_default();
        let body: serde_json::Value = serde_json::from_slice(&body).unwrap_or_default();
        if let Some(message) = body["errors"][0]["message"].as_str() {
            text = format!("{text}: {:.300}", message.replace(char::is_control, " "));
        }
        Self { failure: Failure::Io { what, source: io::Error::other(text) }, retry }
    }
}
