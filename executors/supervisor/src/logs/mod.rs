//! Reads the output of tasks.
//!
//! Executors append lines in the CRI format to one log per run. A long log is rotated into several files, of which the
//! oldest are deleted.
//!
//! Unstable: only for Quorate's own crates.

mod chunks;
mod follow;
mod lines;
mod reader;

pub(crate) use chunks::chunks;
pub use chunks::{LogChunk, LogPosition};
pub use follow::{Runs, follow};

use bytes::Bytes;
use futures::stream::{BoxStream, StreamExt, empty, iter, try_unfold};
use lines::Unframer;
use quorate_seams::spawn_blocking;
use reader::Reader;
use std::io;
use std::path::{Path, PathBuf};

/// Which part of the output to read, and how to format it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogOptions {
    /// Read the run before the current one. While the container waits to run again, this is the run
    /// that ended last.
    pub previous: bool,
    /// At most this many lines, from the end.
    pub tail_lines: Option<usize>,
    /// Only lines written since this wall time, in milliseconds since the Unix epoch.
    pub since_ms: Option<i64>,
    /// Prefix each line with its timestamp.
    pub timestamps: bool,
    /// At most this many bytes, from the start of what the other options select. No limit by
    /// default.
    pub limit_bytes: u64,
}

impl Default for LogOptions {
    fn default() -> Self {
        Self {
            previous: false,
            tail_lines: None,
            since_ms: None,
            timestamps: false,
            limit_bytes: u64::MAX,
        }
    }
}

/// Like [`select`], but in chunks, so that memory use does not depend on the length of the output. If reading fails
/// later, the last item is the error.
pub async fn stream(
    path: PathBuf,
    options: LogOptions,
) -> io::Result<BoxStream<'static, io::Result<Bytes>>> {
    // Reading the first chunk shows whether the log can be read at all.
    let first = next_of(move || Part::open(path, &options)).await?;
    let Some((first, part)) = first else { return Ok(empty().boxed()) };
    let others = try_unfold(part, |part| next_of(move || Ok(part)));
    Ok(iter([Ok(first)]).chain(others).boxed())
}

/// The next chunk and the rest of the selection; `None` at its end.
async fn next_of(
    part: impl FnOnce() -> io::Result<Part> + Send + 'static,
) -> io::Result<Option<(Bytes, Part)>> {
    on_disk(move || {
        let mut part = part()?;
        Ok(part.next()?.map(|piece| (Bytes::from(piece), part)))
    })
    .await
}

/// Works with files on a blocking thread.
pub async fn on_disk<T: Send + 'static>(
    read: impl FnOnce() -> io::Result<T> + Send + 'static,
) -> io::Result<T> {
    let read = spawn_blocking(read).await;
    read.unwrap_or_else(|| Err(io::Error::other("the blocking thread panicked")))
}

/// Reads the selected part of a log. A missing log counts as empty, because it is only created with
/// its first line.
pub fn select(path: &Path, options: &LogOptions) -> io::Result<Vec<u8>> {
    let mut part = Part::open(path.to_owned(), options)?;
    let mut output = Vec::new();
    while let Some(piece) = part.next()? {
        output.extend(piece);
    }
    Ok(output)
}

/// The selected part of a log, as of now.
#[derive(Default)]
struct Part {
    reader: Reader,
    /// Number of bytes that may still be returned.
    left: u64,
}

impl Part {
    fn open(path: PathBuf, options: &LogOptions) -> io::Result<Self> {
        let unframer = Unframer::new(options.timestamps, options.since_ms);
        let reader = Reader::of_now(path, unframer, options.tail_lines)?;
        Ok(Self { reader, left: options.limit_bytes })
    }

    /// The next chunk; `None` at the end.
    fn next(&mut self) -> io::Result<Option<Vec<u8>>> {
        if self.left == 0 {
            return Ok(None);
        }
        let mut piece = self.reader.read()?;
        piece.truncate(usize::try_from(self.left).unwrap_or(usize::MAX));
        self.left = self.left.saturating_sub(u64::try_from(piece.len()).unwrap_or(u64::MAX));
        Ok(Some(piece).filter(|piece| !piece.is_empty()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs;

    #[test]
    fn tail_and_limit_apply_across_rotated_files() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("log");
        let line = |text: &str| format!("2026-01-01T00:00:00Z stdout F {text}\n");
        fs::write(dir.path().join("log.1"), line("one") + &line("two")).unwrap();
        fs::write(&path, line("three") + &line("four")).unwrap();
        let text = |tail_lines, limit_bytes| {
            let options = LogOptions { tail_lines, limit_bytes, ..LogOptions::default() };
            String::from_utf8(select(&path, &options).unwrap()).unwrap()
        };
        assert_eq!(text(None, u64::MAX), "one\ntwo\nthree\nfour\n");
        assert_eq!(text(None, 5), "one\nt", "the first bytes");
        assert_eq!(text(Some(3), u64::MAX), "two\nthree\nfour\n");
        assert_eq!(text(Some(1), 2), "fo");
        assert_eq!(select(&dir.path().join("none"), &LogOptions::default()).unwrap(), b"");
    }

    #[test]
    fn a_log_is_not_read_through_a_link_or_from_a_fifo() {
        let dir = tempfile::tempdir().unwrap();
        let [other, link, pipe] = ["other", "link", "pipe"].map(|name| dir.path().join(name));
        fs::write(&other, "T stdout F private\n").unwrap();
        std::os::unix::fs::symlink(&other, &link).unwrap();
        rustix::fs::mkfifoat(rustix::fs::CWD, &pipe, rustix::fs::Mode::RWXU).unwrap();
        let last = LogOptions { tail_lines: Some(1), ..LogOptions::default() };
        for options in [LogOptions::default(), last] {
            let read = [&other, &link, &pipe].map(|log| select(log, &options).unwrap_or_default());
            assert_eq!(read, [&b"private\n"[..], b"", b""]);
        }
    }
}
