//! Turns a task's configuration into what the shim runs, and creates the files that it needs.

pub(crate) mod artifact;
pub(crate) mod confine;
pub(crate) mod devices;
pub(crate) mod groups;
pub(crate) mod identity;
pub(crate) mod image;
pub(crate) mod nsswitch;
pub(crate) mod resolve;
pub(crate) mod work_dir;
