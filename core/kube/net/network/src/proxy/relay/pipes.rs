//! Pipes through which the kernel moves data from one socket to another. They are reused for later
//! connections, because creating a pipe takes longer than moving a few packets.
//!
//! Invariants: an idle pipe is empty. The number of pipes is limited, because each buffers the data
//! that a slow receiver has not accepted.

use quorate_seams::sync::Mutex;
use rustix::pipe::{PipeFlags, SpliceFlags, fcntl_setpipe_size, pipe_with, splice};
use std::io::{self, ErrorKind};
use std::os::fd::OwnedFd;
use tokio::io::Interest;
use tokio::net::TcpStream;
use tokio::task::coop::consume_budget;

/// The most idle pipes that are kept.
const MAX_IDLE: usize = 64;
/// Capacity of a pipe in bytes, if the kernel allows it.
const SIZE: usize = 256 * 1024;

/// All pipes of a proxy.
#[derive(Debug)]
pub(crate) struct Pipes {
    most: usize,
    all: Mutex<Pool>,
}

#[derive(Debug, Default)]
struct Pool {
    count: usize,
    /// Unused pipes.
    idle: Vec<Ends>,
}

/// The read end and the write end.
#[derive(Debug)]
struct Ends(OwnedFd, OwnedFd);

/// A pipe in use.
#[derive(Debug)]
pub(crate) struct Pipe<'p> {
    pipes: &'p Pipes,
    ends: Option<Ends>,
    /// Bytes in the pipe.
    held: usize,
}

impl Pipes {
    /// At most `most` pipes at a time.
    pub(crate) fn new(most: usize) -> Self {
        Self { most, all: Mutex::default() }
    }

    /// Takes an empty pipe; `None` if the limit is reached, or the process may not open more files.
    pub(crate) fn take(&self) -> Option<Pipe<'_>> {
        let mut all = self.all.lock();
        let ends = match all.idle.pop() {
            Some(ends) => ends,
            None if all.count < self.most => {
                let made = Ends::make()?;
                all.count += 1;
                made
            }
            None => return None,
        };
        Some(Pipe { pipes: self, ends: Some(ends), held: 0 })
    }

    #[cfg(test)]
    pub(crate) fn idle(&self) -> usize {
        self.all.lock().idle.len()
    }
}

impl Ends {
    fn make() -> Option<Self> {
        let (out, into) = pipe_with(PipeFlags::CLOEXEC | PipeFlags::NONBLOCK).ok()?;
        // A smaller capacity works too.
        let _ = fcntl_setpipe_size(&into, SIZE);
        Some(Self(out, into))
    }
}

impl Drop for Pipe<'_> {
    fn drop(&mut self) {
        let mut all = self.pipes.all.lock();
        if self.held == 0 && all.idle.len() < MAX_IDLE {
            all.idle.extend(self.ends.take());
        } else {
            all.count -= 1;
        }
    }
}

impl Pipe<'_> {
    /// Forwards the available data. Returns the number of bytes, and whether the sender has ended.
    pub(crate) async fn pass(
        mut self,
        from: &TcpStream,
        to: &TcpStream,
    ) -> io::Result<(usize, bool)> {
        let Some(Ends(out, into)) = &self.ends else { return Ok((0, false)) };
        let (flags, mut passed) = (SpliceFlags::NONBLOCK | SpliceFlags::MOVE, 0);
        loop {
            let read = || splice(from, None, into, None, SIZE, flags).map_err(io::Error::from);
            match from.try_io(Interest::READABLE, read) {
                Ok(0) => return Ok((passed, true)),
                Ok(length) => (self.held, passed) = (length, passed + length),
                // The pipe is empty here, so it is the socket that has no data.
                Err(error) if error.kind() == ErrorKind::WouldBlock => return Ok((passed, false)),
                Err(error) => return Err(error),
            }
            while self.held > 0 {
                let write =
                    || splice(out, None, to, None, self.held, flags).map_err(io::Error::from);
                match to.try_io(Interest::WRITABLE, write) {
                    Ok(length) => self.held -= length,
                    Err(error) if error.kind() == ErrorKind::WouldBlock => to.writable().await?,
                    Err(error) => return Err(error),
                }
            }
            // Yields from time to time, so that a sender with endless data does not starve other
            // tasks.
            consume_budget().await;
        }
    }
}
