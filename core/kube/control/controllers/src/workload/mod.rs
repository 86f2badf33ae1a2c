//! What the controllers of workloads share: ownership, cached views of pods, writes and revisions.

pub(crate) mod batch;
pub(crate) mod cache;
pub(crate) mod claim;
pub(crate) mod events;
pub(crate) mod indexes;
pub(crate) mod outdated;
pub(crate) mod owned;
pub(crate) mod pod_view;
pub(crate) mod pod_writes;
pub(crate) mod revision;
pub(crate) mod selected;
pub(crate) mod share;
pub(crate) mod slow_start;
pub(crate) mod template;
pub(crate) mod totals;
