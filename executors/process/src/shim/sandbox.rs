//! The sandbox of a pod: a network and a host name that all its tasks share. A pod that is
//! isolated or sets parameters of an IPC namespace has a second one, with only that.
//!
//! The shim creates the namespaces on request, but does not enter them. A reaper enters them before
//! it forks its task. The agent connects the network to others.
//!
//! Invariant: only the shim and the processes inside hold the namespaces, no file does. They
//! disappear with the last of these processes.

use super::sys;
use rustix::thread::move_into_link_name_space;
use std::fmt::Display;
use std::fs::File;
use std::io;
use std::os::fd::{AsFd, AsRawFd, BorrowedFd, OwnedFd, RawFd};
use std::sync::Arc;

/// Namespaces that are entered together, such as that of the network and the one with the host name.
#[derive(Clone, Debug)]
pub(super) struct Sandbox {
    /// Their names in `/proc/self/ns`.
    kinds: &'static [&'static str],
    files: Arc<[File]>,
}

impl Sandbox {
    /// Creates a network and a host name. This process does not enter them.
    pub(super) fn make(host_name: Option<&str>) -> io::Result<Self> {
        let made = Self::unshared(&["net", "uts"], || {
            sys::unshare_host().and_then(|()| host_name.map_or(Ok(()), sys::set_name))
        });
        made.map(|(sandbox, ())| sandbox)
    }

    /// The same for an IPC namespace.
    pub(super) fn make_ipc() -> io::Result<Self> {
        Self::unshared(&["ipc"], sys::unshare_ipc).map(|(sandbox, ())| sandbox)
    }

    /// Keeps the namespaces that `unshare` creates, and returns to those from before.
    pub(super) fn unshared<T>(
        kinds: &'static [&'static str],
        unshare: impl FnOnce() -> io::Result<T>,
    ) -> io::Result<(Self, T)> {
        let outside = Self::present(kinds)?;
        let made = unshare().and_then(|value| Ok((Self::present(kinds)?, value)));
        outside.enter()?;
        made
    }

    /// Calls `work` within the namespaces.
    pub(super) fn visit<T>(&self, work: impl FnOnce() -> io::Result<T>) -> io::Result<T> {
        let outside = Self::present(self.kinds)?;
        let done = self.enter().and_then(|()| work());
        outside.enter()?;
        done
    }

    /// The namespaces of the current process.
    fn present(kinds: &'static [&'static str]) -> io::Result<Self> {
        Self::of_process("self", kinds)
    }

    pub(super) fn of_process(
        pid: impl Display,
        kinds: &'static [&'static str],
    ) -> io::Result<Self> {
        let files = kinds.iter().map(|kind| File::open(format!("/proc/{pid}/ns/{kind}")));
        Ok(Self { kinds, files: files.collect::<io::Result<_>>()? })
    }

    /// Moves this process, and everything that it forks, into the namespaces.
    pub(super) fn enter(&self) -> io::Result<()> {
        self.files.iter().try_for_each(|file| Ok(move_into_link_name_space(file.as_fd(), None)?))
    }

    /// The network namespace, for the agent to connect it.
    pub(super) fn network(&self) -> io::Result<OwnedFd> {
        self.first().try_clone_to_owned()
    }

    /// The first of the namespaces.
    pub(super) fn first(&self) -> BorrowedFd<'_> {
        self.files[0].as_fd()
    }

    /// The descriptors that are needed to enter the namespaces.
    pub(super) fn descriptors(&self) -> impl Iterator<Item = RawFd> {
        self.files.iter().map(AsRawFd::as_raw_fd)
    }
}

/// Whether this process may create the namespaces and leave them again, which the root of a user
/// namespace may not if it uses the machine's network. This is tried in a thread, with which they
/// disappear.
pub(crate) fn is_possible() -> bool {
    let attempt = || {
        let outside = Sandbox::of_process("thread-self", &["net", "uts"])?;
        sys::unshare_host().and_then(|()| outside.enter())
    };
    std::thread::spawn(move || attempt().is_ok()).join().unwrap_or(false)
}
