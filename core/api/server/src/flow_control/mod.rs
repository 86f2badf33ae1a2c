//! Flow control.

pub(crate) mod backlog;
pub(crate) mod connection_table;
pub(crate) mod cpu_pool;
pub(crate) mod cpu_share;
pub(crate) mod fair_semaphore;
pub(crate) mod large_body;
pub(crate) mod offload;
pub(crate) mod rate_limit;
#[cfg(target_os = "linux")]
pub(crate) mod time_slice;
pub(crate) mod wakeups;
pub(crate) mod workers;
