//! Copies output from a task's pipes to its log file, in the CRI log format.
//!
//! Invariant: a task that writes faster than the disk blocks, because its pipe is not read any
//! faster.

use super::setup::log_error;
use quorate_executor::{CriLines, LogFile};
use std::fs::File;
use std::io::{self, Read};
use std::path::Path;

/// Maximum number of bytes per turn, so that the other pipes are served, too. This is the usual
/// capacity of a pipe.
const READ_BYTES: usize = 64 * 1024;

/// A chunk of output: whether it belongs to standard error, and its bytes.
pub(super) type Chunk = (bool, Vec<u8>);

/// A task's log file.
#[derive(Debug)]
pub(super) struct Log {
    file: LogFile,
    failed: bool,
    /// Output for attached clients until it is sent; `None` if there are none.
    pub(super) attach_output: Option<Vec<Chunk>>,
}

impl Log {
    /// Opens a log for appending, and creates its directory if necessary.
    pub(super) fn open(path: &Path) -> io::Result<Self> {
        Ok(Self { file: LogFile::open(path)?, failed: false, attach_output: None })
    }

    fn copy_for_attach(&mut self, stream: &str, bytes: &[u8]) {
        if let Some(attach_output) = &mut self.attach_output {
            attach_output.push((stream == "stderr", bytes.to_vec()));
        }
    }

    /// Appends to the log. If the disk rejects the data, the output is lost and the first loss is
    /// reported, because this must not stop the task.
    fn append(&mut self, bytes: &[u8]) {
        match self.file.append(bytes) {
            Ok(()) => self.failed = false,
            Err(error) => {
                if !self.failed {
                    log_error(&format!("cannot write the log, output is being lost: {error}"));
                }
                self.failed = true;
            }
        }
    }
}

/// The state of a stream after a turn.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Flow {
    /// There may be more data.
    Open,
    /// There is no data at present.
    Dry,
    /// The stream has ended.
    Ended,
}

/// One output stream of a task.
#[derive(Debug)]
pub(super) struct Pump {
    pub(super) pipe: File,
    stream: &'static str,
    lines: CriLines,
}

impl Pump {
    /// Creates a pump for the reading end of a pipe, which must be non-blocking.
    pub(super) fn new(pipe: File, stream: &'static str) -> Self {
        Self { pipe, stream, lines: CriLines::new(stream) }
    }

    /// Copies the available data, up to the limit of a turn.
    pub(super) fn turn(&mut self, log: &mut Log, stamp: &str) -> Flow {
        let mut buffer = [0; READ_BYTES];
        let mut out = Vec::new();
        let flow = match self.pipe.read(&mut buffer) {
            Ok(length @ 1..) => {
                log.copy_for_attach(self.stream, &buffer[..length]);
                self.lines.push(&buffer[..length], stamp, &mut out);
                Flow::Open
            }
            Err(error) if error.kind() == io::ErrorKind::Interrupted => Flow::Open,
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => Flow::Dry,
            // Reading fails on a terminal whose other end is closed, and returns no bytes on such a
            // pipe.
            Ok(_) | Err(_) => {
                self.lines.finish(stamp, &mut out);
                Flow::Ended
            }
        };
        if !out.is_empty() {
            log.append(&out);
        }
        flow
    }

    /// Copies the rest of the pipe and ends the last line, after the task and all its descendants
    /// are dead. The limit only matters if another process still has the other end and keeps
    /// writing.
    pub(super) fn drain(&mut self, log: &mut Log, stamp: &str) {
        let mut left = rustix::pipe::fcntl_getpipe_size(&self.pipe).unwrap_or(READ_BYTES);
        while left > 0 {
            match self.turn(log, stamp) {
                Flow::Open => left = left.saturating_sub(1024),
                Flow::Dry => break,
                Flow::Ended => return,
            }
        }
        let mut out = Vec::new();
        self.lines.finish(stamp, &mut out);
        log.append(&out);
    }
}
