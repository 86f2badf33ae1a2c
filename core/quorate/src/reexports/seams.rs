//! Clock, randomness and disk as values, so that a test can replace them: see
//! [`ClusterBuilder::seams`](crate::ClusterBuilder::seams).

#[doc(inline)]
pub use quorate_seams::{
    Clock, Detached, Disk, DiskFile, Monotonic, OsDisk, Random, RuntimeClock, Seams, SeededRandom,
    SharedClock, SharedDisk, SharedRandom, SystemClock, Task, WallTime, disk, entropy, spawn,
    spawn_blocking, spawn_detached, sync, timeout, unused_loopback,
};
