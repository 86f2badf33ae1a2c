//! The simplest possible relay between two sockets: the kernel moves the data with `splice`. It
//! chooses no pod, counts nothing and checks nothing.

use crate::Outcome;
use rustix::pipe::{PipeFlags, SpliceFlags, pipe_with, splice};
use std::io;
use std::net::{Shutdown, SocketAddrV4, TcpListener, TcpStream};
use std::thread::spawn;

/// Maximum number of bytes per `splice`.
const SIZE: usize = 256 * 1024;

/// Relays connections from an address to a pod, as long as this process runs.
pub(super) fn start(address: SocketAddrV4, pod: SocketAddrV4) -> Outcome<()> {
    let listener = TcpListener::bind(address)?;
    spawn(move || {
        for client in listener.incoming() {
            // If this fails, the client notices the lost connection.
            let _ = client.and_then(|client| connect(client, pod));
        }
    });
    Ok(())
}

fn connect(client: TcpStream, pod: SocketAddrV4) -> io::Result<()> {
    let pod = TcpStream::connect(pod)?;
    for stream in [&client, &pod] {
        stream.set_nodelay(true)?;
    }
    let (back, there) = ((pod.try_clone()?, client.try_clone()?), (client, pod));
    for (from, to) in [back, there] {
        spawn(move || {
            let _ = pass(&from, &to);
            let _ = to.shutdown(Shutdown::Write);
        });
    }
    Ok(())
}

fn pass(from: &TcpStream, to: &TcpStream) -> io::Result<()> {
    let (out, into) = pipe_with(PipeFlags::CLOEXEC)?;
    loop {
        let mut held = splice(from, None, &into, None, SIZE, SpliceFlags::MOVE)?;
        if held == 0 {
            return Ok(());
        }
        while held > 0 {
            held -= splice(&out, None, to, None, held, SpliceFlags::MOVE)?;
        }
    }
}
