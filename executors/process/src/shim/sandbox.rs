//! The sandbox of a pod: a network and a host name that all its tasks share. A pod that sets
//! parameters of an IPC namespace has a second one, with only that.
//!
//! The shim creates the namespaces on request, but does not enter them. A reaper enters them before
//! it forks its task. The agent connects the network to others.
//!
//! Invariant: only the shim and the processes inside hold the namespaces, no file does. They
//! disappear with the last of these processes.

use super::sys;
use rustix::thread::move_into_link_name_space;
use std::fs::File;
use std::io;
use std::os::fd::{AsFd, AsRawFd, OwnedFd, RawFd};
use std::sync::Arc;

/// Namespaces: that of the network and the UTS namespace with the host name, or that for IPC.
#[derive(Clone, Debug)]
pub(super) struct Sandbox(Arc<[File]>);

impl Sandbox {
    /// Creates new namespaces. This process does not enter them.
    pub(super) fn make(host_name: Option<&str>) -> io::Result<Self> {
        Self::unshared(&["net", "uts"], || {
            sys::unshare_host().and_then(|()| host_name.map_or(Ok(()), sys::set_name))
        })
    }

    /// The same for an IPC namespace.
    pub(super) fn make_ipc() -> io::Result<Self> {
        Self::unshared(&["ipc"], sys::unshare_ipc)
    }

    fn unshared(kinds: &[&str], unshare: impl FnOnce() -> io::Result<()>) -> io::Result<Self> {
        let outside = Self::present(kinds)?;
        let made = unshare().and_then(|()| Self::present(kinds));
        outside.enter()?;
        made
    }

    /// The namespaces of the current process.
    fn present(kinds: &[&str]) -> io::Result<Self> {
        let files = kinds.iter().map(|kind| File::open(format!("/proc/self/ns/{kind}")));
        files.collect::<io::Result<_>>().map(Self)
    }

    /// Moves this process, and everything that it forks, into the namespaces.
    pub(super) fn enter(&self) -> io::Result<()> {
        self.0.iter().try_for_each(|file| Ok(move_into_link_name_space(file.as_fd(), None)?))
    }

    /// The network namespace, for the agent to connect it.
    pub(super) fn network(&self) -> io::Result<OwnedFd> {
        self.0[0].as_fd().try_clone_to_owned()
    }

    /// The descriptors that are needed to enter the namespaces.
    pub(super) fn descriptors(&self) -> impl Iterator<Item = RawFd> {
        self.0.iter().map(AsRawFd::as_raw_fd)
    }
}

/// Whether this process may create the namespaces. This is tried in a thread, with which they
/// disappear.
pub(crate) fn is_possible() -> bool {
    std::thread::spawn(|| sys::unshare_host().is_ok()).join().unwrap_or(false)
}
