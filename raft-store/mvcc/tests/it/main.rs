//! The state with its real database, and against the store contract.

#![allow(clippy::unwrap_used, reason = "a test that cannot go on fails")]
#![allow(clippy::print_stdout, reason = "tests report what they compared")]

mod auth;
mod conformance;
mod costs;
mod damage;
mod device;
mod durability;
mod effects;
mod etcd;
mod history;
mod install;
mod machines;
mod migration;
mod overlap;
mod salvage;
mod script;
mod single;
mod space;
mod test_db;
mod twins;

use quorate_test_support::store_suite as suite;
