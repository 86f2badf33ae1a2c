//! The store over the network, against quorate-etcd and against a stock etcd.

#![allow(clippy::unwrap_used, reason = "a test that cannot go on has failed")]
#![allow(clippy::disallowed_methods, reason = "real servers in real time")]

mod conformance;
mod coordination;
mod jobs;
mod leader;
mod nesting;
mod servers;
mod watching;

use quorate_test_support::store_suite as suite;
