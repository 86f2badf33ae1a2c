//! A network namespace that belongs to this process, for checks of what pods can reach.

use crate::message::Batch;
use crate::network::on_own_thread;
use crate::socket::{Socket, unless};
use crate::{Error, link};
use rustix::io::Errno;
use rustix::thread::{self, LinkNameSpaceType, UnshareFlags};
use std::fs::File;
use std::io;
use std::os::fd::{AsFd, BorrowedFd};

/// A network namespace without processes, which [`PodNetwork::connect`](crate::PodNetwork::connect) accepts like that
/// of a pod. It vanishes with all its interfaces and rules once this value and the sockets in it are dropped.
#[derive(Debug)]
pub struct Namespace {
    file: File,
    inside: Socket,
}

impl Namespace {
    /// Creates an empty namespace.
    ///
    /// # Errors
    /// This process lacks `CAP_SYS_ADMIN`, or the kernel refuses.
    #[expect(
        deprecated,
        reason = "the successor of `unshare` is unsafe for flags that are not used here"
    )]
    pub fn new() -> Result<Self, Error> {
        let create = || -> io::Result<Self> {
            thread::unshare(UnshareFlags::NEWNET)?;
            Ok(Self { file: File::open("/proc/thread-self/ns/net")?, inside: Socket::route()? })
        };
        on_own_thread(create).map_err(Error::doing("creating a network namespace"))
    }

    /// Brings up the loopback interface of the caller's own namespace. In a new one it is down.
    ///
    /// # Errors
    /// The kernel refuses.
    pub fn raise_loopback() -> Result<(), Error> {
        let up = link::up(Batch::default(), link::LOOPBACK);
        Socket::route().and_then(|it| it.execute(&up)).map_err(Error::doing("bringing up loopback"))
    }

    /// Runs `work` in the namespace and waits for it. Sockets that it opens stay there, whichever thread uses them.
    ///
    /// # Errors
    /// The namespace cannot be entered, or `work` fails.
    pub fn run<T: Send>(&self, work: impl FnOnce() -> io::Result<T> + Send) -> io::Result<T> {
        on_own_thread(|| {
            thread::move_into_link_name_space(self.as_fd(), Some(LinkNameSpaceType::Network))?;
            work()
        })
    }

    /// Removes its interface and the bridge's port at once; the kernel would do so later. Unlike
    /// [`PodNetwork::release`](crate::PodNetwork::release), this never affects a pod that has got the same address.
    ///
    /// # Errors
    /// The kernel refuses.
    pub fn disconnect(&self) -> Result<(), Error> {
        unless(Errno::NODEV, self.inside.execute(&link::remove("eth0")))
            .map_err(Error::doing("disconnecting a network namespace"))
    }
}

impl AsFd for Namespace {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.file.as_fd()
    }
}
