//! Netlink sockets.
//!
//! The kernel processes messages while they are being sent: all responses are there when `send` returns, and nothing
//! here ever blocks. A socket stays in the network namespace in which it was opened, wherever its thread goes.

use crate::kernel::NLMSG_ERROR;
use crate::message::{Batch, array, is_interrupted, messages};
use rustix::buffer::spare_capacity;
use rustix::io::Errno;
use rustix::net::{
    AddressFamily, Protocol, RecvFlags, SendFlags, SocketFlags, SocketType, bind, netdevice,
    netlink, recv, send, socket_with, sockopt,
};
use std::io;
use std::os::fd::OwnedFd;

/// Larger than any response of the kernel.
const BUFFER: usize = 64 * 1024;
/// The size of the send buffer, if the kernel allows it.
const SEND_BUFFER_BYTES: usize = 1 << 29;

/// How often a dump is requested while changes interrupt it.
const DUMP_ATTEMPTS: usize = 8;

/// A netlink socket.
#[derive(Debug)]
pub(crate) struct Socket(OwnedFd);

impl Socket {
    /// For interfaces, addresses and routes.
    pub(crate) fn route() -> io::Result<Self> {
        Self::open(None)
    }

    /// For the kernel's notifications about them, in these groups.
    pub(crate) fn subscribed(groups: u32) -> io::Result<Self> {
        let socket = Self::route()?;
        bind(&socket.0, &netlink::SocketAddrNetlink::new(0, groups))?;
        Ok(socket)
    }

    /// For nftables.
    pub(crate) fn filter() -> io::Result<Self> {
        let socket = Self::open(Some(netlink::NETFILTER))?;
        // In a container, root may lack the right to do so: then less is sent at once.
        let _ = sockopt::set_socket_send_buffer_size_force(&socket.0, SEND_BUFFER_BYTES);
        Ok(socket)
    }

    /// How many bytes can be sent at once.
    pub(crate) fn room(&self) -> usize {
        // The kernel doubles the size for its own overhead.
        sockopt::socket_send_buffer_size(&self.0).unwrap_or(0) / 2
    }

    /// For subsystems without a protocol of their own, such as WireGuard.
    pub(crate) fn generic() -> io::Result<Self> {
        Self::open(Some(netlink::GENERIC))
    }

    fn open(protocol: Option<Protocol>) -> io::Result<Self> {
        let family = AddressFamily::NETLINK;
        Ok(Self(socket_with(family, SocketType::RAW, SocketFlags::CLOEXEC, protocol)?))
    }

    /// Sends messages to the kernel. Returns the first error that any of them causes.
    pub(crate) fn execute(&self, batch: &Batch) -> io::Result<()> {
        self.query(batch, |_, _| {})
    }

    /// The same, and passes the type and body of each response to `on_message`.
    pub(crate) fn query(
        &self,
        batch: &Batch,
        on_message: impl FnMut(u16, &[u8]),
    ) -> io::Result<()> {
        send(&self.0, batch.bytes(), SendFlags::empty())?;
        self.receive(on_message)
    }

    /// Collects what `read` finds in the responses to a request for a dump. One that a change has interrupted may lack
    /// entries, and is repeated. If changes never cease, the last one has to do.
    pub(crate) fn dump<T>(
        &self,
        batch: &Batch,
        read: impl Fn(u16, &[u8], &mut Vec<T>),
    ) -> io::Result<Vec<T>> {
        let mut found = Vec::new();
        for _ in 0..DUMP_ATTEMPTS {
            found.clear();
            send(&self.0, batch.bytes(), SendFlags::empty())?;
            if self.drain(|kind, body| read(kind, body, &mut found))? {
                break;
            }
        }
        Ok(found)
    }

    /// Passes the messages that have arrived to `on_message`.
    pub(crate) fn receive(&self, on_message: impl FnMut(u16, &[u8])) -> io::Result<()> {
        self.drain(on_message).map(drop)
    }

    /// The same. Returns `false` if they belong to an interrupted dump.
    fn drain(&self, mut on_message: impl FnMut(u16, &[u8])) -> io::Result<bool> {
        let (mut outcome, mut buffer) = (Ok(true), Vec::<u8>::with_capacity(BUFFER));
        loop {
            buffer.clear();
            match recv(&self.0, spare_capacity(&mut buffer), RecvFlags::DONTWAIT) {
                Ok(_) => {}
                Err(Errno::AGAIN) => return outcome,
                Err(Errno::INTR) => continue,
                Err(errno) => return Err(errno.into()),
            }
            outcome = outcome.map(|is_whole| is_whole && !is_interrupted(&buffer));
            for (kind, body) in messages(&buffer) {
                if kind != NLMSG_ERROR {
                    on_message(kind, body);
                } else if let Some(errno) = failure(body) {
                    outcome = outcome.and(Err(io::Error::from_raw_os_error(errno)));
                }
            }
        }
    }

    /// The index of an interface, if there is one of this name.
    pub(crate) fn index(&self, name: &str) -> io::Result<Option<u32>> {
        match netdevice::name_to_index(&self.0, name) {
            Ok(index) => Ok(Some(index)),
            Err(Errno::NODEV) => Ok(None),
            Err(errno) => Err(errno.into()),
        }
    }

    /// The name of an interface, or its index if it is gone.
    pub(crate) fn name(&self, index: u32) -> String {
        netdevice::index_to_name(&self.0, index).unwrap_or_else(|_| format!("interface {index}"))
    }
}

/// The error number in a response; `None` if it reports success.
fn failure(body: &[u8]) -> Option<i32> {
    array(body, 0).map(|errno| -i32::from_ne_bytes(errno)).filter(|errno| *errno != 0)
}

/// Turns the error `done`, which means that nothing was left to do, into success.
pub(crate) fn unless(done: Errno, outcome: io::Result<()>) -> io::Result<()> {
    match outcome {
        Err(error) if error.raw_os_error() == Some(done.raw_os_error()) => Ok(()),
        other => other,
    }
}
