//! Reads the output of a program in chunks with positions, from which a later reader resumes without a gap or a repetition.

use super::follow::{POLL_INTERVAL, Runs};
use super::lines::Unframer;
use super::reader::{Place, Reader, deleted};
use super::{LogOptions, on_disk};
use bytes::Bytes;
use futures::stream::{BoxStream, StreamExt, try_unfold};
use quorate_seams::SharedClock;
use serde::{Deserialize, Serialize};
use std::io;

/// A part of a program's output.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogChunk {
    /// The output, from both streams.
    pub bytes: Bytes,
    /// Where the next chunk begins.
    pub position: LogPosition,
}

/// A place in the output of one program. It can be stored, and stays valid for as long as the output after it is kept.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LogPosition {
    run: u32,
    place: Place,
}

/// Begins after a position, or else in the run `attempt`. With a clock, it waits for new output.
pub(crate) fn chunks(
    runs: Box<dyn Runs>,
    attempt: u32,
    after: Option<LogPosition>,
    options: &LogOptions,
    clock: Option<SharedClock>,
) -> BoxStream<'static, io::Result<LogChunk>> {
    let run = after.map_or(attempt, |position| position.run);
    let unframer = Unframer::new(options.timestamps, options.since_ms);
    let reader = Reader::new(runs.log_path(run), unframer).refusing_gaps();
    let start = match after {
        Some(position) => Some(Start::At(position.place)),
        None => options.tail_lines.map(Start::LastLines),
    };
    try_unfold(Chunks { runs, run, clock, reader, start, left: options.limit_bytes }, Chunks::next)
        .boxed()
}

enum Start {
    At(Place),
    LastLines(usize),
}

struct Chunks {
    runs: Box<dyn Runs>,
    run: u32,
    clock: Option<SharedClock>,
    reader: Reader,
    /// Where the reader has yet to be moved.
    start: Option<Start>,
    left: u64,
}

impl Chunks {
    async fn next(mut self) -> io::Result<Option<(LogChunk, Self)>> {
        while self.left > 0 {
            // This has to come before the read: if the run has ended by now, the read gets the rest of its output.
            let latest = self.runs.latest(self.run);
            if let Some(chunk) = self.read().await? {
                self.left = self.left.saturating_sub(chunk.bytes.len() as u64);
                return Ok(Some((chunk, self)));
            }
            match (latest, &self.clock) {
                // Only the logs of the last two runs are kept.
                (Some(latest), _) if latest > self.run + 2 => return Err(deleted()),
                (Some(latest), _) if latest > self.run => {
                    self.run += 1;
                    self.reader.switch_to(self.runs.log_path(self.run));
                }
                (Some(_), Some(clock)) => clock.sleep(POLL_INTERVAL).await,
                _ => break,
            }
        }
        Ok(None)
    }

    async fn read(&mut self) -> io::Result<Option<LogChunk>> {
        let mut reader = std::mem::take(&mut self.reader);
        let start = self.start.take();
        let run = self.run;
        let read = on_disk(move || {
            match start {
                Some(Start::At(place)) => reader.resume(place)?,
                Some(Start::LastLines(lines)) => drop(reader.skip_to_last(lines)?),
                None => {}
            }
            let bytes = Bytes::from(reader.read()?);
            let place = if bytes.is_empty() { None } else { reader.place()? };
            Ok((
                place.map(|place| LogChunk { bytes, position: LogPosition { run, place } }),
                reader,
            ))
        });
        let (chunk, reader) = read.await?;
        self.reader = reader;
        Ok(chunk)
    }
}
