//! Ownership of tables, and how they are created, found and removed.
//!
//! From Linux 6.9 on, a table can belong to one socket and outlive it without an owner. Older kernels remove an owned
//! table with its socket. There, the table has no owner in the kernel, and belongs to the process that has bound an
//! abstract socket name in the machine's network.

use crate::kernel::{AF_INET, NFT_MSG_DELTABLE, NFT_MSG_NEWTABLE, NLM_F_CREATE, NLM_F_EXCL};
use crate::message::{Batch, text};
use crate::nftables::{TABLE, TableId, big, transaction};
use crate::own_table::{GET_TABLES, dump};
use crate::socket::Socket;
use rustix::io::Errno;
use std::io::{self, ErrorKind};
use std::os::linux::net::SocketAddrExt;
use std::os::unix::net::{SocketAddr, UnixDatagram};

/// Flags of a table: only the socket that has created it may change it, and it outlives that socket.
const OWNED: u32 = 2;
const PERSIST: u32 = 4;

/// Ownership of a table. Dropping this gives it up.
#[derive(Debug)]
pub(super) struct Claim {
    flags: u32,
    /// Whether the table existed before, because an earlier process has left it.
    pub(super) was_there: bool,
    /// The bound name, where the kernel does not know who owns the table.
    _name: Option<UnixDatagram>,
}

impl Claim {
    /// Creates a table that nobody else can own, or takes over one without an owner, with everything in it.
    pub(super) fn take(socket: &Socket, table: TableId<'_>) -> io::Result<Self> {
        let flags = OWNED | PERSIST;
        match make(socket, table, flags) {
            Err(error) if is(&error, Errno::OPNOTSUPP) => {
                let name = Some(hold(table)?);
                Ok(Self { flags: 0, was_there: make(socket, table, 0)?, _name: name })
            }
            made => Ok(Self { flags, was_there: made?, _name: None }),
        }
    }

    /// Replaces the table by an empty one.
    pub(super) fn renew(&self, batch: Batch, table: TableId<'_>) -> Batch {
        let batch = table.message(batch, NFT_MSG_DELTABLE, 0, |_| {});
        new(batch, table, NLM_F_CREATE | NLM_F_EXCL, self.flags)
    }
}

/// Removes a table that an earlier process has left, if it exists and has no owner.
pub(super) fn clear(table: TableId<'_>) -> io::Result<()> {
    let _name = hold(table)?;
    table.remove(&Socket::filter()?)
}

/// The names of all tables for IPv4.
pub(super) fn tables(socket: &Socket) -> io::Result<Vec<String>> {
    let all = dump(socket, GET_TABLES, AF_INET, &[])?;
    Ok(all.iter().map(|(_, table)| text(table, TABLE)).collect())
}

/// Creates a table, or takes over one that has the same flags or has outlived its owner. Returns whether it existed.
fn make(socket: &Socket, table: TableId<'_>, flags: u32) -> io::Result<bool> {
    let execute = |how| socket.execute(&transaction(|batch| new(batch, table, how, flags)));
    match execute(NLM_F_CREATE | NLM_F_EXCL) {
        Err(error) if is(&error, Errno::EXIST) => execute(NLM_F_CREATE).map(|()| true),
        made => made.map(|()| false),
    }
}

fn new(batch: Batch, table: TableId<'_>, how: u16, flags: u32) -> Batch {
    table.message(batch, NFT_MSG_NEWTABLE, how, |of| big(of, 2, flags))
}

/// Binds the name of a table. Like the kernel's own check of an owner, this fails with `EPERM` while another process
/// has it.
fn hold(table: TableId<'_>) -> io::Result<UnixDatagram> {
    let name = SocketAddr::from_abstract_name(table.name)?;
    UnixDatagram::bind_addr(&name).map_err(|error| match error.kind() {
        ErrorKind::AddrInUse => Errno::PERM.into(),
        _ => error,
    })
}

fn is(error: &io::Error, errno: Errno) -> bool {
    error.raw_os_error() == Some(errno.raw_os_error())
}
