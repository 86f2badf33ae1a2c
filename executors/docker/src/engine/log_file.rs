//! Reads a container's output from the file that Podman keeps it in.
//!
//! Podman's API loses output if it meets a line that is still being written, and its time stamps may be whole seconds.
//! The file is in the CRI format. When it is full, a new one takes its place.

use super::convert::stamp;
use super::{EngineError, EngineResult, Message};
use futures::stream::{BoxStream, StreamExt, TryStreamExt, iter, try_unfold};
use quorate_seams::{Moment, sleep_until, spawn_blocking};
use std::fs::{self, File};
use std::io::{self, ErrorKind, Read};
use std::os::unix::fs::MetadataExt;
use std::path::PathBuf;
use std::time::Duration;

const CHUNK_BYTES: u64 = 256 * 1024;
/// How long to wait at the end of the file: longer the longer it stays silent.
const MIN_POLL_INTERVAL: Duration = Duration::from_millis(10);
const MAX_POLL_INTERVAL: Duration = Duration::from_millis(250);

/// A position in the file.
#[derive(Debug)]
pub(super) struct LogReader {
    path: PathBuf,
    file: File,
    /// What has been read after the last line end.
    rest: Vec<u8>,
    interval: Duration,
}

impl LogReader {
    pub(super) fn open(path: PathBuf) -> io::Result<Self> {
        Ok(Self { file: File::open(&path)?, path, rest: Vec::new(), interval: MIN_POLL_INTERVAL })
    }

    /// All messages. With `follow`, the stream lasts until the file is removed with its container.
    pub(super) fn messages(self, follow: bool) -> BoxStream<'static, EngineResult<Message>> {
        let batches = try_unfold(self, move |reader| reader.next(follow));
        let batches = batches.map_err(|error| EngineError::Failed(format!("its log: {error}")));
        batches
            .map_ok(|batch| iter(batch.into_iter().map(Ok::<_, EngineError>)))
            .try_flatten()
            .boxed()
    }

    async fn next(mut self, follow: bool) -> io::Result<Option<(Vec<Message>, Self)>> {
        let read = spawn_blocking(move || (self.read(follow), self)).await;
        let (read, mut reader) = read.ok_or_else(|| io::Error::other("reading was interrupted"))?;
        let Some(batch) = read? else { return Ok(None) };
        if batch.is_empty() {
            sleep_until(Moment::now() + reader.interval).await;
            reader.interval = (reader.interval * 2).min(MAX_POLL_INTERVAL);
        } else {
            reader.interval = MIN_POLL_INTERVAL;
        }
        Ok(Some((batch, reader)))
    }

    /// The next whole lines; `None` at the end.
    fn read(&mut self, follow: bool) -> io::Result<Option<Vec<Message>>> {
        // Before reading, so that a file that was replaced or removed is read to its very end.
        let current = match fs::metadata(&self.path) {
            Err(error) if error.kind() == ErrorKind::NotFound => None,
            found => Some(found?.ino()),
        };
        if (&self.file).take(CHUNK_BYTES).read_to_end(&mut self.rest)? == 0 {
            match current {
                Some(inode) if inode != self.file.metadata()?.ino() => {
                    *self = Self::open(self.path.clone())?;
                }
                Some(_) if follow => {}
                _ => return Ok(None),
            }
        }
        let whole = self.rest.iter().rposition(|byte| *byte == b'\n').map_or(0, |end| end + 1);
        let lines = self.rest[..whole].split_inclusive(|byte| *byte == b'\n');
        let batch = lines.filter_map(message).collect();
        self.rest.drain(..whole);
        Ok(Some(batch))
    }
}

/// Parses `<time> <stream> <F or P> <text>`. Only a full line keeps its end.
fn message(line: &[u8]) -> Option<Message> {
    let mut words = line.splitn(4, |byte| *byte == b' ');
    let stamp = stamp(std::str::from_utf8(words.next()?).ok()?)?;
    let (stream, tag, text) = (words.next()?, words.next()?, words.next()?);
    let text = if tag == b"P" { text.strip_suffix(b"\n")? } else { text };
    Some(Message { stderr: stream == b"stderr", stamp, bytes: text.to_vec().into() })
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io::Write;

    #[test]
    fn a_line_that_is_being_written_and_a_replaced_file_lose_nothing() {
        const AT: &str = "2026-01-01T01:00:00.5+01:00";
        let dir = tempfile::tempdir().unwrap();
        let (path, new) = (dir.path().join("ctr.log"), dir.path().join("new"));
        let mut file = File::create(&path).unwrap();
        let mut reader = LogReader::open(path.clone()).unwrap();
        let mut next = || {
            let batch = reader.read(true).unwrap()?;
            Some(batch.iter().map(|it| String::from_utf8_lossy(&it.bytes)).collect::<String>())
        };
        write!(file, "{AT} stdout P a \n{AT} stdout F b").unwrap();
        assert_eq!(next().unwrap(), "a ");
        assert_eq!(next().unwrap(), "");
        writeln!(file, "c").unwrap();
        fs::write(&new, format!("{AT} stderr F d\n")).unwrap();
        fs::rename(&new, &path).unwrap();
        assert_eq!([next(), next(), next()].map(Option::unwrap).concat(), "bc\nd\n");
        fs::remove_file(&path).unwrap();
        assert_eq!(next(), None);
    }
}
