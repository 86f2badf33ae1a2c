//! What containers need of the machine. Each error names the remedy.

use quorate_executor::{Capabilities, in_user_namespace};
use quorate_types::ContextError;
use rustix::thread::move_into_link_name_space;
use std::fs::File;
use std::os::fd::AsFd;

pub(crate) fn check_user() -> Result<(), ContextError> {
    // A shim returns to this namespace after it has created a pod's.
    let owns_ipc = || {
        let own = File::open("/proc/thread-self/ns/ipc");
        own.is_ok_and(|own| move_into_link_name_space(own.as_fd(), None).is_ok())
    };
    if rustix::process::geteuid().is_root() && (!in_user_namespace() || owns_ipc()) {
        return Ok(());
    }
    Err("containers need root; or start this program with `unshare --map-auto --map-root-user --mount --ipc`".into())
}

pub(crate) fn check_shims(can: Capabilities) -> Result<(), ContextError> {
    if can.file_mounts && (can.limits_pids || in_user_namespace()) {
        return Ok(());
    }
    Err("containers need Linux 5.12, CAP_SYS_ADMIN and writable cgroups".into())
}
