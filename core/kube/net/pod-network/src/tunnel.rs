//! An interface whose packets a program carries: `tun`, as in the kernel's `networking/tuntap.rst`.
#![allow(unsafe_code, reason = "attaching to such an interface is a plain ioctl")]

use crate::message::Batch;
use crate::nftables::interface_name;
use crate::socket::{Socket, unless};
use crate::{Error, Subnet, link};
use rustix::io::{Errno, ioctl_fionbio};
use rustix::ioctl::{Opcode, Updater, ioctl, opcode};
use std::fs::{File, OpenOptions};
use std::io;

/// The prefix of the names of these interfaces.
pub(crate) const PREFIX: &str = "qtun-";
const DEVICE: &str = "/dev/net/tun";
/// `TUNSETIFF`.
const ATTACH: Opcode = opcode::write::<i32>(b'T', 202);
/// `IFF_TUN | IFF_NO_PI | IFF_MULTI_QUEUE`: bare IP packets, for several programs at once.
const FLAGS: u16 = 0x0001 | 0x1000 | 0x0100;

/// `struct ifreq`.
#[repr(C)]
struct Request {
    name: [u8; 16],
    flags: u16,
    rest: [u8; 22],
}

/// The name of the interface of a cluster whose pods have these addresses.
fn name(pods: Subnet) -> String {
    let [first, second, ..] = pods.first().octets();
    format!("{PREFIX}{first}-{second}")
}

/// A `tun` interface whose packets this program carries. All nodes of a cluster on one machine share it, whatever
/// processes they run in, and each gets some of the packets. The interface vanishes with the last of them.
#[derive(Debug)]
pub struct Tunnel {
    name: String,
    packets: File,
}

impl Tunnel {
    /// Creates the interface of a cluster whose pods have these addresses, or joins the programs that carry its
    /// packets.
    ///
    /// # Errors
    /// The kernel refuses, or there is no `/dev/net/tun`.
    pub fn open(pods: Subnet) -> Result<Self, Error> {
        let name = name(pods);
        let open = || -> io::Result<File> {
            let device = OpenOptions::new().read(true).write(true).open(DEVICE)?;
            attach(&device, &name)?;
            ioctl_fionbio(&device, true)?;
            Ok(device)
        };
        let packets = open().map_err(Error::doing(format!("{DEVICE}: creating {name}")))?;
        switch_on(&name).map_err(Error::doing(format!("bringing {name} up")))?;
        Ok(Self { name, packets })
    }

    /// Creates the interface again if somebody has deleted it. `packets` is the file from [`Self::into_packets`].
    ///
    /// # Errors
    /// The kernel refuses.
    pub fn keep(packets: &File, pods: Subnet) -> Result<(), Error> {
        let name = name(pods);
        let keep = || attach(packets, &name).and_then(|()| switch_on(&name));
        // `EEXIST` means that the file is still attached to its interface.
        unless(Errno::EXIST, keep()).map_err(Error::doing(format!("recreating {name}")))
    }

    /// The interface's name.
    #[must_use]
    pub fn name(&self) -> &str {
        &self.name
    }

    /// The file of packets: each read returns one that was sent into the interface, and each write makes one come out
    /// of it. Neither blocks.
    #[must_use]
    pub fn into_packets(self) -> File {
        self.packets
    }
}

fn switch_on(name: &str) -> io::Result<()> {
    let socket = Socket::route()?;
    let index = socket.index(name)?.ok_or(Errno::NODEV)?;
    socket.execute(&link::up(Batch::default(), index))
}

/// Attaches a device without an interface to the interface of this name, which is created if there is none.
fn attach(device: &File, name: &str) -> io::Result<()> {
    let mut request = Request { name: interface_name(name), flags: FLAGS, rest: [0; 22] };
    // SAFETY: the kernel reads and writes a `struct ifreq`, which is no longer than this.
    let update = unsafe { Updater::<ATTACH, Request>::new(&mut request) };
    // SAFETY: the descriptor is the device that this request is for.
    Ok(unsafe { ioctl(device, update) }?)
}
