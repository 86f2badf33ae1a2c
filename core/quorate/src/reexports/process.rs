//! Pods and jobs as plain processes.

#[doc(inline)]
pub use quorate_process::{
    ProcessExecutor, ProcessOptions, ShimCommand, Unenforced, check_limits, remove_cgroups,
};
