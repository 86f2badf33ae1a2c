//! Downloads from one server: retries, resumes and verifies.

use super::auth::Authorizer;
use super::http::HttpRequest;
use super::manifest::ACCEPTED;
use super::retry::{BACKOFF, FailedAttempt, Retry};
use super::{Download, Manifest};
use crate::failure::over_limit;
use crate::{Digest, Failure};
use hyper::header::{ACCEPT, CONTENT_RANGE, RANGE};
use hyper::{Method, Uri};
use quorate_metrics::Progress;
use std::io::ErrorKind;
use std::sync::atomic::{AtomicBool, Ordering};

/// How many attempts in a row may bring nothing new.
const MAX_ATTEMPTS: u32 = 7;
const MAX_ATTEMPTS_WITH_FALLBACK: u32 = 3;
/// The operation whose failure is the node's own, so that no other server can help.
pub(super) const STORING: &str = "storing a download";

#[derive(Clone, Copy, Default)]
pub(super) struct Wanted {
    /// `None` for the manifest of a tag.
    pub(super) digest: Option<Digest>,
    /// The manifest that the tag had last time, which need not be downloaded.
    pub(super) known: Option<Digest>,
    /// Zero if it is not known.
    pub(super) size: u64,
    pub(super) limit: u64,
}

pub(super) struct Endpoint<'a> {
    authorizer: Authorizer<'a>,
    attempts: u32,
    has_failed: AtomicBool,
}

impl<'a> Endpoint<'a> {
    pub(super) fn new(authorizer: Authorizer<'a>, has_fallback: bool) -> Self {
        let attempts = if has_fallback { MAX_ATTEMPTS_WITH_FALLBACK } else { MAX_ATTEMPTS };
        Self { authorizer, attempts, has_failed: AtomicBool::new(false) }
    }

    /// Whether it has been unreachable or out of order during this pull.
    pub(super) fn has_failed(&self) -> bool {
        self.has_failed.load(Ordering::Relaxed)
    }

    /// Returns the digest of the content.
    pub(super) async fn fetch(
        &self,
        url: &Uri,
        wanted: Wanted,
        download: &mut Download,
    ) -> Result<Digest, Failure> {
        let mut found = self.retry(url, wanted, download).await?;
        let Some(digest) = wanted.digest else {
            if Some(found) != wanted.known {
                // Such as a web page, in which case the next server is asked.
                Manifest::read(&url.to_string(), &download.bytes)?;
            }
            return Ok(found);
        };
        // The fault may lie in the first part, or in how the server handles ranges.
        if found != digest && download.is_resumed {
            download.clear().map_err(Failure::io(STORING))?;
            found = self.retry(url, wanted, download).await?;
        }
        if found != digest {
            download.clear().map_err(Failure::io(STORING))?;
            return Err(Failure::Damaged { what: digest.to_string(), found });
        }
        Ok(found)
    }

    async fn retry(
        &self,
        url: &Uri,
        wanted: Wanted,
        download: &mut Download,
    ) -> Result<Digest, Failure> {
        let (start, mut furthest, mut failures) = (download.length, download.length, 0);
        loop {
            let FailedAttempt { failure, retry } = match self.attempt(url, wanted, download).await {
                Ok(found) => return Ok(found),
                Err(failed) => failed,
            };
            failures = if download.length > furthest { 1 } else { failures + 1 };
            furthest = furthest.max(download.length);
            let wait = match retry {
                Retry::Never => None,
                Retry::IfBegun if furthest == start => None,
                Retry::IfBegun | Retry::WithBackoff => Some(BACKOFF.ceiling(failures)),
                Retry::After(wait) => Some(wait),
            };
            let Some(wait) = wait.filter(|_| failures < self.attempts) else {
                self.has_failed.fetch_or(failure.is_transient(), Ordering::Relaxed);
                return Err(failure);
            };
            self.authorizer.client.clock.sleep(wait).await;
        }
    }

    /// Asks for what is missing, and returns the digest of the whole.
    async fn attempt(
        &self,
        url: &Uri,
        wanted: Wanted,
        download: &mut Download,
    ) -> Result<Digest, FailedAttempt> {
        if wanted.digest == Some(download.digest()) {
            return Ok(download.digest());
        }
        let mut request = HttpRequest::get(url.clone());
        request.headers.push((ACCEPT, ACCEPTED.to_owned()));
        if let Some(known) = wanted.known {
            // Registries count a GET of a manifest towards their rate limits, but not a HEAD.
            let head = HttpRequest { method: Method::HEAD, ..request.clone() };
            let answer = self.authorizer.send(head).await?;
            let digest = answer.header("docker-content-digest").and_then(|it| it.parse().ok());
            if answer.status == 200 && digest == Some(known) {
                return Ok(known);
            }
        }
        // A tag may move between two requests.
        download.is_resumed = download.length > 0 && wanted.digest.is_some();
        if download.is_resumed {
            request.headers.push((RANGE, format!("bytes={}-", download.length)));
        }
        let progress = Progress::new(format!("pulling {}", url.path()));
        let mut answer = self.authorizer.send(request).await?;
        let range = answer.header(CONTENT_RANGE).and_then(content_range);
        let total = match (answer.status, range) {
            (200 | 206, Some((first, total))) if first == download.length => total,
            (200, _) | (206, Some((0, _))) => {
                download.clear().map_err(Failure::io(STORING))?;
                range.map_or(answer.length(), |(_, total)| total)
            }
            (206, None) => None,
            // The range is refused, or is another one. The caller starts over.
            (206 | 400 | 416 | 501, _) if download.is_resumed => return Ok(download.digest()),
            (404, _) => return Err(Failure::Missing(url.to_string()).into()),
            (status @ (401 | 403), _) => return Err(self.authorizer.refusal(url, status).into()),
            _ => return Err(FailedAttempt::status(url.to_string(), answer).await),
        };
        let (total, failed) = (total.unwrap_or(wanted.size), |error| FailedAttempt::io(url, error));
        progress.set_total(total);
        progress.add(download.length);
        while total.max(download.length) <= wanted.limit {
            match answer.chunk().await.map_err(failed)? {
                Some(data) => {
                    download.check_room(total).await.map_err(Failure::io(STORING))?;
                    download.append(&data).map_err(Failure::io(STORING))?;
                    progress.add(data.len() as u64);
                }
                None if download.length < total => {
                    return Err(failed(ErrorKind::UnexpectedEof.into()));
                }
                None => return Ok(download.digest()),
            }
        }
        download.clear().map_err(Failure::io(STORING))?;
        Err(failed(over_limit(wanted.limit)))
    }
}

/// The first byte and the total in `bytes 4-9/10`.
fn content_range(header: &str) -> Option<(u64, Option<u64>)> {
    let (first, rest) = header.strip_prefix("bytes ")?.split_once('-')?;
    Some((first.parse().ok()?, rest.split_once('/')?.1.parse().ok()))
}
