//! User namespaces, in which a process without privileges may change its mounts and host name.
//!
//! A reaper enters one before it sets up its mounts, and then keeps only the capability to mount files again. That
//! also keeps its task from tracing it.
//!
//! Invariant: nothing that a task executes has capabilities in its namespace. Therefore, it cannot
//! undo its mounts or make read-only ones writable.

use super::sys;
use rustix::process::{getegid, geteuid};
use rustix::thread::{
    CapabilitySet, CapabilitySets, capabilities, set_capabilities, set_no_new_privs,
};
use std::sync::atomic::{AtomicBool, Ordering};
use std::{fs, io};

/// Whether this process, or the reaper that has forked it, has called [`keep_only_mounting`].
static MAY_MOUNT: AtomicBool = AtomicBool::new(false);

/// Whether this process has no capabilities. A process that has some would lose them in a user
/// namespace.
pub(crate) fn is_unprivileged() -> bool {
    capabilities(None).is_ok_and(|own| own.permitted.is_empty())
}

/// Moves this process into its own user namespace, where it keeps its user and group, and no others
/// exist.
pub(super) fn enter() -> io::Result<()> {
    let (user, group) = (geteuid().as_raw(), getegid().as_raw());
    sys::unshare_users()?;
    // The kernel requires this: a process that could leave a group would get access to files that
    // are closed to that group.
    fs::write("/proc/self/setgroups", "deny")?;
    fs::write("/proc/self/uid_map", format!("{user} {user} 1"))?;
    fs::write("/proc/self/gid_map", format!("{group} {group} 1"))
}

/// Gives up all capabilities but the one for mounts. Each child has to call [`leave_mounting_to_reaper`].
pub(super) fn keep_only_mounting() -> io::Result<()> {
    MAY_MOUNT.store(true, Ordering::Relaxed);
    keep(CapabilitySet::SYS_ADMIN)
}

pub(super) fn leave_mounting_to_reaper() -> io::Result<()> {
    if MAY_MOUNT.load(Ordering::Relaxed) { give_up_capabilities() } else { Ok(()) }
}

/// Gives up all capabilities, also for everything that this process forks and executes.
pub(super) fn give_up_capabilities() -> io::Result<()> {
    keep(CapabilitySet::empty())
}

fn keep(kept: CapabilitySet) -> io::Result<()> {
    // Otherwise, programs with file capabilities would get these, and root would get all of them.
    set_no_new_privs(true)?;
    let sets =
        CapabilitySets { effective: kept, permitted: kept, inheritable: CapabilitySet::empty() };
    Ok(set_capabilities(None, sets)?)
}
