//! Layers over the store: dry runs, change detection, and what lists and watches share.

mod column_paths;
mod dry_run;
mod item;
mod outline;
mod range_version;
pub(crate) mod watch_cache;
mod watch_index;

pub(crate) use dry_run::DryRun;
pub(crate) use item::Item;
pub(crate) use quorate_resources::RangeWatcher;
pub(crate) use range_version::{RangeVersion, RangeVersionCache};
pub(crate) use watch_cache::{EventType, WatchCache};
pub(crate) use watch_index::WatchIndex;
