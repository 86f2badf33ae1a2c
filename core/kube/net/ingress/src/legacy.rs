//! The forms of earlier releases.

use crate::{IngressOptions, IngressProxy};
use quorate_reconcile::Cache;
use quorate_seams::Seams;
use std::sync::Arc;

impl IngressProxy {
    /// The former name of [`Self::start_for_node`].
    #[deprecated(note = "renamed to `start_for_node`")]
    #[must_use]
    pub fn start_apart(
        cache: &Arc<Cache>,
        seams: Seams,
        options: IngressOptions,
        report: impl Fn(Option<String>) + Send + Sync + 'static,
    ) -> Self {
        Self::start_for_node(cache, seams, options, report)
    }
}
