//! Layers over the store: dry runs, change detection and the cache of watches.

pub(crate) mod dry_run;
pub(crate) mod range_version;
pub(crate) mod range_watcher;
pub(crate) mod watch_cache;
