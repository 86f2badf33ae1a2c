//! What releases 0.4.0 and 0.5.0 have stored, opened by today's code. `record` writes the archive of a release, from the
//! programs in `recorder` and the modules `caseless`, `keys`, `programs`, `shop` and `tail`. A change to what these store
//! needs a new recording.

mod api;
mod caseless;
mod contents;
mod keys;
#[cfg(feature = "workloads")]
mod killed;
#[cfg(feature = "workloads")]
mod programs;
mod recording;
mod shop;
mod stored;
#[cfg(feature = "workloads")]
mod tail;
