//! Ends pods for the sake of the node: under pressure, above their limits for disk space, and
//! before the machine shuts down.

mod image_gc;
mod local_storage;
mod manager;
mod ranking;
pub(crate) mod shutdown;
mod signals;

pub(crate) use local_storage::LocalStorageLimits;
pub(crate) use manager::EvictionManager;

use crate::base::pod_spec::CRITICAL;
