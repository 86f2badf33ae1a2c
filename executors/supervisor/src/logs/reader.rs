//! Reads a log in chunks, from its first file or from its last lines, while it may be rotated.

use super::lines::{Unframer, is_before};
use crate::support::{find_file, if_exists};
use quorate_executor::LogFile;
use quorate_types::fnv;
use rustix::fs::{Mode, OFlags};
use serde::{Deserialize, Serialize};
use std::fs::{File, Metadata};
use std::io::{self, Read, Seek, SeekFrom};
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::{Path, PathBuf};

/// Maximum number of bytes per read.
const CHUNK_BYTES: u64 = 256 << 10;
/// Block size for finding the last lines, from the end backwards.
const BLOCK: u64 = 64 << 10;
/// Length of the prefix of a log line that certainly contains its timestamp, stream and tag.
const HEAD: usize = 128;
/// How much is read to find one timestamp.
const SAMPLE_BYTES: usize = 4096;
/// How much older than an earlier line a line may be, in milliseconds.
const DISORDER_MS: i64 = 100;

/// Reads a log. It identifies files by inode, so that a rotation neither skips nor repeats output.
#[derive(Debug, Default)]
pub(super) struct Reader {
    path: PathBuf,
    /// The file that is being read; `None` before the first one.
    file: Option<File>,
    unframer: Unframer,
    /// Number of bytes that are still to be read, over all files; `None` means no limit.
    left: Option<u64>,
    /// Whether it fails where it would skip output that has been deleted.
    refuses_gaps: bool,
    /// Whether the output began in an earlier log.
    has_switched: bool,
}

/// The end of a line in one file of a log.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Place {
    /// Its [`fingerprint`].
    file: u32,
    offset: u64,
    /// The program's line goes on after it.
    is_within_line: bool,
}

impl Reader {
    /// Reads from the first line on, including lines that are written later.
    pub(super) fn new(path: PathBuf, unframer: Unframer) -> Self {
        Self { path, unframer, ..Self::default() }
    }

    /// Continues with another log, as part of the same output.
    pub(super) fn switch_to(&mut self, path: PathBuf) {
        (self.path, self.file) = (path, None);
        self.has_switched = true;
    }

    pub(super) fn refusing_gaps(self) -> Self {
        Self { refuses_gaps: true, ..self }
    }

    /// Where the output that it has returned ends; `None` before the first file.
    pub(super) fn place(&mut self) -> io::Result<Option<Place>> {
        let Some(file) = &mut self.file else { return Ok(None) };
        let offset = file.stream_position()?.saturating_sub(self.unframer.pending_bytes());
        Ok(Some(Place { file: fingerprint(file)?, offset, is_within_line: self.unframer.open }))
    }

    /// Continues where an earlier reader has stopped.
    pub(super) fn resume(&mut self, place: Place) -> io::Result<()> {
        for mut file in files(&self.path)? {
            if fingerprint(&file)? == place.file && place.offset <= file.metadata()?.len() {
                file.seek(SeekFrom::Start(place.offset))?;
                self.file = Some(file);
                self.unframer.open = place.is_within_line;
                return Ok(());
            }
        }
        Err(deleted())
    }

    /// Reads what exists now: everything, or only this many of the last lines.
    ///
    /// # Errors
    /// A file cannot be read.
    pub(super) fn of_now(
        path: PathBuf,
        unframer: Unframer,
        lines: Option<usize>,
    ) -> io::Result<Self> {
        let mut reader = Self::new(path, unframer);
        reader.left = Some(match lines {
            Some(lines) => reader.skip_to_last(lines)?,
            None => {
                let length = |part: &PathBuf| Ok(metadata(part)?.map_or(0, |found| found.len()));
                LogFile::parts(&reader.path).iter().map(length).sum::<io::Result<u64>>()?
            }
        });
        Ok(reader)
    }

    /// Skips everything except the last lines. A last line without a line break counts, too.
    /// Returns the number of bytes from there to the end of the log.
    ///
    /// # Errors
    /// A file cannot be read.
    pub(super) fn skip_to_last(&mut self, lines: usize) -> io::Result<u64> {
        let (mut tail, mut later) = (Tail { wanted: lines, found: 0 }, 0);
        for mut file in files(&self.path)?.into_iter().rev() {
            let length = file.metadata()?.len();
            if let Some(begin) = tail.begin(&file, length)? {
                file.seek(SeekFrom::Start(begin))?;
                self.file = Some(file);
                return Ok(later + length - begin);
            }
            later += length;
        }
        Ok(later)
    }

    /// The next chunk. It is empty at the end, or if there is no new output yet.
    ///
    /// # Errors
    /// A file cannot be read, or the rotation has deleted unread output.
    pub(super) fn read(&mut self) -> io::Result<Vec<u8>> {
        loop {
            let most = self.left.map_or(CHUNK_BYTES, |left| left.min(CHUNK_BYTES));
            if most == 0 {
                return Ok(Vec::new());
            }
            // This has to come before the read: once there is a next file, the current one does not
            // grow any more, so the read finds its final end.
            let next = self.next_file()?;
            let (mut output, mut bytes) = (Vec::new(), Vec::new());
            let read = match &mut self.file {
                Some(file) => file.take(most).read_to_end(&mut bytes),
                None => Ok(0),
            };
            let length = u64::try_from(bytes.len()).unwrap_or(u64::MAX);
            self.left = self.left.map(|left| left.saturating_sub(length));
            self.unframer.push(&bytes, &mut output);
            match next {
                _ if !output.is_empty() => return Ok(output),
                _ if read.is_err() => return read.map(|_| output),
                Some(Next { follows_gap: true, .. }) if bytes.is_empty() && self.refuses_gaps => {
                    return Err(deleted());
                }
                Some(next) if bytes.is_empty() => self.enter(next.file)?,
                None if bytes.is_empty() && self.left.is_some() => {
                    return Err(io::Error::other(
                        "the log was rotated and removed while it was read",
                    ));
                }
                None if bytes.is_empty() => return Ok(output),
                _ => {}
            }
        }
    }

    /// Continues with a file, near its first line that is not too old.
    fn enter(&mut self, mut file: File) -> io::Result<()> {
        if let Some(since_ms) = self.unframer.since_ms {
            let skipped = older_bytes(&file, since_ms)?;
            file.seek(SeekFrom::Start(skipped))?;
            self.left = self.left.map(|left| left.saturating_sub(skipped));
        }
        self.file = Some(file);
        Ok(())
    }

    /// The file after the current one, if there is one.
    fn next_file(&self) -> io::Result<Option<Next>> {
        let read = self.file.as_ref().map(identity).transpose()?;
        if read.is_some() && identity_at(&self.path)? == read {
            return Ok(None);
        }
        let files = files(&self.path)?;
        let identities = files.iter().map(identity).collect::<io::Result<Vec<_>>>()?;
        let known = identities.into_iter().position(|it| Some(it) == read);
        // Only a log that has all its files can have lost its first one.
        let may_lack_start = self.has_switched && files.len() == LogFile::names(&self.path).count();
        let follows_gap = known.is_none() && (read.is_some() || may_lack_start);
        Ok(files
            .into_iter()
            .nth(known.map_or(0, |known| known + 1))
            .map(|file| Next { file, follows_gap }))
    }
}

struct Next {
    file: File,
    /// Output before it may have been deleted unread.
    follows_gap: bool,
}

pub(super) fn deleted() -> io::Error {
    io::Error::new(
        io::ErrorKind::NotFound,
        "the output after this position has been deleted, as a log is rotated",
    )
}

/// The files of a log, oldest first. They are opened in the direction in which a rotation moves them, so none is missed.
fn files(path: &Path) -> io::Result<Vec<File>> {
    let mut files = Vec::new();
    let mut seen = Vec::new();
    for name in LogFile::names(path) {
        let Some(file) = open(&name)? else { continue };
        let identity = identity(&file)?;
        if !seen.contains(&identity) {
            seen.push(identity);
            files.insert(0, file);
        }
    }
    Ok(files)
}

/// Tells a file from the others of its log, and from a later one with its inode: by the start of its first line.
fn fingerprint(file: &File) -> io::Result<u32> {
    let mut head = [0; HEAD];
    let length = file.read_at(&mut head, 0)?;
    let line = head[..length].iter().copied().take_while(|byte| *byte != b'\n');
    let hash = fnv::hash64(file.metadata()?.ino().to_le_bytes().into_iter().chain(line));
    // Positions pass through JSON, where not every reader keeps 64 bits.
    Ok(u32::try_from((hash ^ (hash >> 32)) & u64::from(u32::MAX)).unwrap_or_default())
}

/// Device and inode of a file, which a rename does not change.
type Identity = (u64, u64);

fn identity(file: &File) -> io::Result<Identity> {
    file.metadata().map(|found| (found.dev(), found.ino()))
}

fn identity_at(path: &Path) -> io::Result<Option<Identity>> {
    Ok(metadata(path)?.map(|found| (found.dev(), found.ino())))
}

/// A file may be missing: a log is only created with its first line, and the rotation deletes old files.
fn metadata(path: &Path) -> io::Result<Option<Metadata>> {
    if_exists(find_file(path).and_then(|it| it.metadata()))
}

fn open(part: &Path) -> io::Result<Option<File>> {
    // A FIFO in the place of a log must not hold the reader up.
    let flags = OFlags::RDONLY | OFlags::NONBLOCK | OFlags::CLOEXEC;
    if_exists(
        find_file(part).and_then(|found| {
            Ok(rustix::fs::open(found.proc_path(), flags, Mode::empty())?.into())
        }),
    )
}

/// The offset of a line before which the file has only lines that are older than a time. It reads one timestamp in
/// each [`CHUNK_BYTES`], and stops at the first that is not older: a clock that was set back would mislead a bisection.
fn older_bytes(file: &File, since_ms: i64) -> io::Result<u64> {
    // The lines of the two streams may be slightly out of order.
    let limit = since_ms.saturating_sub(DISORDER_MS);
    let length = file.metadata()?.len();
    let mut older = 0;
    let mut sample = [0; SAMPLE_BYTES];
    for offset in (0..length.div_ceil(CHUNK_BYTES)).map(|number| number * CHUNK_BYTES) {
        let read = file.read_at(&mut sample, offset)?;
        let begin = match sample[..read].iter().position(|byte| *byte == b'\n') {
            _ if offset == 0 => 0,
            Some(end) if end + HEAD < read => end + 1,
            _ => continue,
        };
        let stamp = sample[begin..read].split(|byte| *byte == b' ').next().unwrap_or_default();
        if !is_before(stamp, limit) {
            break;
        }
        older = offset + begin as u64;
    }
    Ok(older)
}

/// A backward search for the last lines.
struct Tail {
    wanted: usize,
    /// Number of lines found so far, including a last line without a line break.
    found: usize,
}

impl Tail {
    /// The offset at which the wanted lines start in a file of this length; `None` if they start in
    /// an earlier file.
    fn begin(&mut self, file: &File, length: u64) -> io::Result<Option<u64>> {
        let (mut end, mut block) = (length, Vec::new());
        // The end of the log line whose start is being searched for. An incomplete log line at the
        // end of the file does not count.
        let mut ends = None;
        while end > 0 {
            let begin = end.saturating_sub(BLOCK);
            let mut read = vec![0; usize::try_from(end - begin).unwrap_or_default()];
            file.read_exact_at(&mut read, begin)?;
            let own = read.len();
            // A log line may start in this block and continue in the one after it.
            read.extend(block.into_iter().take(HEAD));
            block = read;
            let breaks = block[..own].iter().enumerate().rev().filter(|(_, byte)| **byte == b'\n');
            for (at, _) in breaks {
                let line = begin + u64::try_from(at + 1).unwrap_or_default();
                match ends {
                    None if self.wanted == 0 => return Ok(Some(line)),
                    Some(ends) if self.is_before(&block[at + 1..]) => return Ok(Some(ends)),
                    _ => ends = Some(line),
                }
            }
            end = begin;
        }
        Ok(ends.filter(|_| self.is_before(&block)))
    }

    /// Counts a log line that starts with these bytes. Returns whether all wanted lines come after
    /// it.
    fn is_before(&mut self, begin: &[u8]) -> bool {
        let begin = &begin[..begin.len().min(HEAD)];
        let line = begin.split(|byte| *byte == b'\n').next().unwrap_or_default();
        match line.split(|byte| *byte == b' ').nth(2) {
            // A malformed line produces no output.
            None => false,
            Some(b"P") => {
                // Only the last line of the output counts without a line break.
                self.found = self.found.max(1);
                false
            }
            Some(_) if self.found == self.wanted => true,
            Some(_) => {
                self.found += 1;
                false
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs;

    fn all(reader: &mut Reader) -> Vec<u8> {
        let mut read = Vec::new();
        loop {
            let more = reader.read().unwrap();
            assert!(more.len() < 2 << 20, "a piece of {} bytes", more.len());
            if more.is_empty() {
                return read;
            }
            read.extend(more);
        }
    }

    #[test]
    fn older_lines_are_skipped_without_being_read() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("log");
        let lines = |second: u8, count: usize| {
            format!("1970-01-01T00:00:0{second}Z stdout F {second:0>200}\n").repeat(count)
        };
        for count in [1500, 15_000] {
            let old = lines(1, count);
            fs::write(dir.path().join("log.1"), &old).unwrap();
            // The clock is set back in between.
            fs::write(&path, [old.clone(), lines(5, 1500), lines(2, 3000), lines(6, 1)].concat())
                .unwrap();
            let skipped = older_bytes(&File::open(&path).unwrap(), 5000).unwrap();
            assert!(old.len() as u64 - skipped <= CHUNK_BYTES);
            let mut reader =
                Reader::of_now(path.clone(), Unframer::new(false, Some(5000)), None).unwrap();
            assert_eq!(all(&mut reader).len(), 1501 * 201);
        }
    }

    #[test]
    fn every_line_is_read_once_across_rotation() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("log");
        let mut reader = Reader::new(path.clone(), Unframer::default());
        assert_eq!(all(&mut reader), b"", "there is no file yet");
        let log = LogFile::open(&path).unwrap();
        let text = "x".repeat(1 << 20);
        let (mut read, mut written) = (Vec::new(), Vec::new());
        for number in 0..25 {
            log.append(format!("T stdout F {number}{text}\n").as_bytes()).unwrap();
            written.extend(format!("{number}{text}\n").into_bytes());
            if number % 5 != 0 {
                read.extend(all(&mut reader));
            }
        }
        assert!(read == written, "{} bytes of {}", read.len(), written.len());
        assert!(LogFile::parts(&path).len() > 1);
    }

    #[test]
    fn existing_output_is_read_in_chunks_and_ends() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("log");
        let log = LogFile::open(&path).unwrap();
        let lines = |from: u32, to: u32| -> String {
            (from..to).map(|number| format!("{number:0>1000}\n")).collect()
        };
        let write = |from: u32, to: u32| {
            let text = lines(from, to);
            let framed: String = text.lines().map(|line| format!("T stdout F {line}\n")).collect();
            log.append(framed.as_bytes()).unwrap();
        };
        for from in (0..12_000).step_by(2000) {
            write(from, from + 2000);
        }
        assert!(LogFile::parts(&path).len() > 1);
        let now = |tail| Reader::of_now(path.clone(), Unframer::default(), tail).unwrap();
        let (mut whole, mut last) = (now(None), now(Some(3)));
        write(12_000, 12_010);
        assert!(all(&mut whole) == lines(0, 12_000).as_bytes());
        assert!(all(&mut last) == lines(11_997, 12_000).as_bytes());
        // This is more than the latest file contains.
        assert!(all(&mut now(Some(4010))) == lines(8000, 12_010).as_bytes());
    }

    #[test]
    fn lines_are_counted_from_the_end_of_all_files() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("log");
        let long = "x".repeat(100_000);
        let before = format!("T stdout F one\nT stdout P two, \nT stdout P {long}\n");
        fs::write(dir.path().join("log.1"), before).unwrap();
        let last = |text: &str, lines| {
            fs::write(&path, text).unwrap();
            let mut reader =
                Reader::of_now(path.clone(), Unframer::default(), Some(lines)).unwrap();
            String::from_utf8(all(&mut reader)).unwrap().replace(&long, "long")
        };
        let ended = "T stdout F end\n\nodd\nT stderr F three\nT stdout F \n";
        let wanted =
            ["", "\n", "three\n\n", "two, longend\nthree\n\n", "one\ntwo, longend\nthree\n\n"];
        for (lines, wanted) in wanted.iter().enumerate() {
            assert_eq!(last(ended, lines), *wanted, "{lines}");
        }
        // The last line has no line break, and the log line that is still being written does not
        // count.
        let open = "T stdout F end\nT stdout P fo\nT stdout P ur\nT std";
        for (lines, wanted) in ["", "four", "two, longend\nfour"].iter().enumerate() {
            assert_eq!(last(open, lines), *wanted, "{lines}");
        }
        assert_eq!(last("", 1), "two, long");
        assert_eq!(last("", 9), "one\ntwo, long");
    }
}
