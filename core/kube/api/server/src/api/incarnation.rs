//! Fences off a server from before a restore: each response names the cluster's incarnation, and a client that repeats
//! the highest one that it has seen is refused by earlier ones.
//!
//! Invariant: the header affects only the request that has it, so it needs no proof.

use super::{Api, Providers};
use crate::protocol::response::Failure;
use hyper::HeaderMap;
use hyper::header::HeaderName;
use quorate_resources::incarnation::serves;
use quorate_types::Revision;

const INCARNATION: HeaderName = HeaderName::from_static("quorate-incarnation");

impl Api {
    /// Refuses clients that have used a later incarnation of the cluster than the one that began at this revision, which
    /// is 0 if the cluster was never restored.
    #[must_use]
    pub fn with_incarnation(self, first: Revision) -> Self {
        let providers = Providers { incarnation: Some(first), ..self.inner.providers.clone() };
        self.with_providers(providers)
    }

    pub(super) fn check_incarnation(&self, request: &HeaderMap) -> Result<(), Failure> {
        let seen = request.get(INCARNATION).and_then(|it| it.to_str().ok()?.parse::<i64>().ok());
        let own = self.inner.providers.incarnation;
        if own.zip(seen).is_none_or(|(own, seen)| serves(own, Revision(seen))) {
            return Ok(());
        }
        let outdated = quorate_store::Error::unavailable(
            "the cluster was restored or forced elsewhere, and this server is outdated: stop it, and let it join. If it \
             is the one that shall go on, run force-new-cluster on it",
        );
        Err(Failure::Objects(outdated.into()))
    }

    /// Replaces what a proxied pod may have sent.
    pub(super) fn name_incarnation(&self, response: &mut HeaderMap) {
        if let Some(first) = self.inner.providers.incarnation {
            response.insert(INCARNATION, first.0.into());
        }
    }
}
