//! Moves the calling thread into other namespaces. That fails on any system but Linux, so that tests are skipped there.

pub(crate) use system::{enter_network, unshare_mounts, unshare_network};

#[cfg(target_os = "linux")]
#[expect(
    deprecated,
    reason = "the successor of `unshare` is unsafe for flags that are not used here"
)]
mod system {
    use rustix::io::Result;
    use rustix::thread::{self, LinkNameSpaceType, UnshareFlags};
    use std::os::fd::BorrowedFd;

    pub(crate) fn unshare_mounts() -> Result<()> {
        thread::unshare(UnshareFlags::NEWNS)
    }

    pub(crate) fn unshare_network() -> Result<()> {
        thread::unshare(UnshareFlags::NEWNET)
    }

    pub(crate) fn enter_network(namespace: BorrowedFd<'_>) -> Result<()> {
        thread::move_into_link_name_space(namespace, Some(LinkNameSpaceType::Network))
    }
}

#[cfg(not(target_os = "linux"))]
mod system {
    use rustix::io::{Errno, Result};
    use std::os::fd::BorrowedFd;

    pub(crate) fn unshare_mounts() -> Result<()> {
        Err(Errno::NOSYS)
    }

    pub(crate) fn unshare_network() -> Result<()> {
        Err(Errno::NOSYS)
    }

    pub(crate) fn enter_network(_: BorrowedFd<'_>) -> Result<()> {
        Err(Errno::NOSYS)
    }
}
