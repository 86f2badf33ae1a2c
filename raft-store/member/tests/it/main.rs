//! Members on real disks and real sockets.

#![allow(clippy::unwrap_used, reason = "helpers of tests fail as tests do")]
#![allow(clippy::print_stdout, reason = "tests report what they measured")]

mod backup;
mod cluster;
mod conformance;
mod crash;
mod damage;
mod failing_log;
mod full_disk;
mod lineage;
mod log_damage;
mod lost_majority;
mod membership;
mod metrics;
mod model;
mod process;
mod raw_machines;
mod reads;
mod refusals;
mod restart;
mod salvage;
mod snapshots;
mod torture;
mod trial;
mod upgrade;

use quorate_test_support::store_suite as suite;
