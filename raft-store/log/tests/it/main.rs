#![allow(clippy::unwrap_used, reason = "a test may panic")]
//! The log on disks that lose writes, tear them, fail, or report success wrongly.

mod commit;
mod crash;
mod damage;
mod failure;
mod recycle;
mod scrub;
mod support;
mod survey;
mod system_disk;
