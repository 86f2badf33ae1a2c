//! User namespaces, in which a process without privileges may change its mounts and host name.
//!
//! A reaper enters one before it sets up its mounts, and then keeps only the capability to mount files again. That
//! also keeps its task from tracing it.
//!
//! Invariant: nothing that a task executes has capabilities in its namespace. Therefore, it cannot
//! undo its mounts or make read-only ones writable.

use super::sandbox::Sandbox;
use super::sys;
use rustix::process::{WaitOptions, getegid, geteuid, waitpid};
use rustix::thread::{
    CapabilitySet, CapabilitySets, capabilities, set_capabilities, set_no_new_privs,
};
use std::io::{Read, Write};
use std::os::unix::net::UnixStream;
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
    keep_ids(user, group)
}

/// Maps the user and the group that this process had before it entered a new user namespace.
pub(super) fn keep_ids(user: u32, group: u32) -> io::Result<()> {
    // The kernel requires this: a process that could leave a group would get access to files that
    // are closed to that group.
    fs::write("/proc/self/setgroups", "deny")?;
    fs::write("/proc/self/uid_map", format!("{user} {user} 1"))?;
    fs::write("/proc/self/gid_map", format!("{group} {group} 1"))
}

/// A user namespace without processes, with these lines in its `uid_map` and its `gid_map`.
pub(super) fn with_maps(users: &str, groups: &str) -> io::Result<Sandbox> {
    // Nobody can leave a user namespace, so a child creates it, and lives until its socket closes.
    let (mut ours, mut theirs) = UnixStream::pair()?;
    let Some(child) = sys::fork()? else {
        drop(ours);
        let made = sys::unshare_users().and_then(|()| theirs.write_all(&[0]));
        sys::exit_now(made.and_then(|()| theirs.read_exact(&mut [0])).is_err().into())
    };
    drop(theirs);
    let mut map = || {
        let refused = |_| {
            io::Error::other("the kernel refuses a user namespace; see user.max_user_namespaces")
        };
        ours.read_exact(&mut [0]).map_err(refused)?;
        let pid = child.as_raw_pid();
        fs::write(format!("/proc/{pid}/uid_map"), users)?;
        fs::write(format!("/proc/{pid}/gid_map"), groups)?;
        Sandbox::of_process(pid, &["user"])
    };
    let namespace = map();
    drop(ours);
    waitpid(Some(child), WaitOptions::empty())?;
    namespace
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
