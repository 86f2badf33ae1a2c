//! Whole clusters with bad input, damaged data directories, killed processes and neighbours on the same machine; what a
//! cluster does by default; and the manual.

#![allow(clippy::unwrap_used, reason = "helpers of tests fail as tests do")]

mod bad_input;
mod data_dir;
mod history;
mod manual;
mod neighbours;
mod readoption;
mod safe_to_copy;
mod signals;
mod support;
