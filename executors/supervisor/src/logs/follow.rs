//! Follows the output of a container: existing output first, then new output.
//!
//! While there is no new output, each check costs only a few system calls on the current file.

use super::lines::Unframer;
use super::reader::Reader;
use super::{LogOptions, Part, on_disk};
use bytes::Bytes;
use futures::stream::{BoxStream, StreamExt, try_unfold};
use quorate_seams::SharedClock;
use std::io;
use std::path::PathBuf;
use std::time::Duration;

/// Time between two checks for new output.
pub(super) const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// The runs of one container.
pub trait Runs: Send + Sync + 'static {
    /// The number of the latest run; `None` if no more output is to come for a reader of this attempt.
    fn latest(&self, attempt: u32) -> Option<u32>;

    fn log_path(&self, attempt: u32) -> PathBuf;
}

/// Follows the output from the position in a run that the options specify. If reading fails, the last item is the error.
pub fn follow(
    runs: Box<dyn Runs>,
    attempt: u32,
    options: &LogOptions,
    clock: SharedClock,
) -> BoxStream<'static, io::Result<Bytes>> {
    let unframer = Unframer::new(options.timestamps, options.since_ms);
    let reader = Reader::new(runs.log_path(attempt), unframer);
    let part = Part { reader, left: options.limit_bytes };
    let log = LogTail { runs, attempt, clock, part, tail: options.tail_lines };
    try_unfold(log, LogTail::next).boxed()
}

struct LogTail {
    runs: Box<dyn Runs>,
    attempt: u32,
    clock: SharedClock,
    part: Part,
    /// How many of the existing lines to return; `None` once their start has been found.
    tail: Option<usize>,
}

impl LogTail {
    async fn next(mut self) -> io::Result<Option<(Bytes, Self)>> {
        while self.part.left > 0 {
            // This has to come before the read: if the run has ended by now, the read gets the
            // rest of its output.
            let latest = self.runs.latest(self.attempt);
            if let Some(output) = self.read().await? {
                return Ok(Some((output.into(), self)));
            }
            match latest {
                None => break,
                Some(attempt) if attempt > self.attempt => {
                    self.attempt += 1;
                    self.part.reader.switch_to(self.runs.log_path(self.attempt));
                }
                Some(_) => self.clock.sleep(POLL_INTERVAL).await,
            }
        }
        Ok(None)
    }

    async fn read(&mut self) -> io::Result<Option<Vec<u8>>> {
        let mut part = std::mem::take(&mut self.part);
        let tail = self.tail.take();
        let read = on_disk(move || {
            if let Some(lines) = tail {
                part.reader.skip_to_last(lines)?;
            }
            Ok((part.next()?, part))
        });
        let (output, part) = read.await?;
        self.part = part;
        Ok(output)
    }
}
