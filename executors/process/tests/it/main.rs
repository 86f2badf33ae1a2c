//! Tests with real processes and signals. They wait for conditions, with a timeout, and never for a
//! fixed time.
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

mod adoption;
mod confinement;
mod conformance;
mod deadline;
mod descendants;
mod file_mounts;
mod identity;
mod images;
mod isolation;
mod jobs;
mod lifecycle;
mod mount_points;
mod output;
mod own_shim;
mod paths;
mod reach;
mod secrets;
mod sessions;
mod shim_death;
mod start;
mod support;
mod unprivileged;
mod work_dir;
