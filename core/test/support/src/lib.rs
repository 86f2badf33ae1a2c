//! What the tests of many crates share: prerequisites, waiting, fixtures and seeded fuzzing.
#![allow(clippy::unwrap_used, reason = "a test that cannot go on has failed")]
#![allow(clippy::print_stdout, reason = "this is the output of tests")]

pub mod busy_runtime;
pub mod certificates;
pub mod chromium;
pub mod etcd;
pub mod failing_disk;
#[cfg(target_os = "linux")]
#[allow(missing_docs, reason = "tests set the fields, whose names say what they do")]
pub mod fake_executor;
pub mod faults;
pub mod firewall;
pub mod fuse_disk;
pub mod fuzz;
pub mod hung_mount;
pub mod loop_disk;
mod namespaces;
pub mod netns;
pub mod process;
mod programs;
mod require;
mod stack;
#[cfg(feature = "store-suite")]
pub mod store_suite;
pub mod tcp;
mod wait;

pub use programs::{built, installed, on_path};
pub use require::{Found, Need, require};
pub use stack::{SMALL_STACK, on_small_stack, with_small_stacks};
pub use wait::{eventually, soon, until};
