//! Finds the end of a log file, and decides which of the engine's messages the file lacks. Pure,
//! except for reading the file.
//!
//! The engine splits lines of more than [`MAX_LINE_BYTES`] bytes, and its log driver `local` then loses the
//! line end of the last piece. So a split line ends with its first piece that is shorter. This can
//! be wrong only for the last line of a task, if it is that long and has no line end.
//!
//! The messages of one stream are ordered by time stamp, unless the clock was set back, but the two
//! streams are only roughly in order with each other. So each stream has its own cursor: the latest
//! time stamp in the file, and the number of messages from the first one with this time stamp on.

use crate::engine::Message;
use quorate_executor::LogFile;
use std::fs::File;
use std::io::{self, BufRead, BufReader};
use std::path::Path;

/// How far before the last time stamp to start reading: more than the two streams are ever out of
/// order.
const OVERLAP_SECS: i64 = 2;

/// The length at which the engine splits lines.
const MAX_LINE_BYTES: usize = 16 * 1024;

/// A position in one stream.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct StreamPosition {
    /// The latest time stamp so far.
    stamp: String,
    /// The number of messages since it was reached, whatever their time stamps are.
    count: usize,
    /// The last line was split and continues.
    open: bool,
}

impl StreamPosition {
    /// Advances past a message.
    fn count(&mut self, stamp: &str) {
        if stamp <= self.stamp.as_str() {
            self.count += 1;
        } else {
            *self = Self { stamp: stamp.to_owned(), count: 1, open: self.open };
        }
    }
}

/// Positions in standard output and standard error.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Cursor([StreamPosition; 2]);

impl Cursor {
    /// Finds the end of a log, and truncates an incomplete last line. If the log has just been
    /// rotated, its end may be in the previous file.
    pub(crate) fn of_file(path: &Path) -> io::Result<Self> {
        let mut cursor = Self::default();
        let parts = LogFile::parts(path);
        for part in &parts[parts.len().saturating_sub(2)..] {
            cursor.read(part)?;
        }
        Ok(cursor)
    }

    fn read(&mut self, path: &Path) -> io::Result<()> {
        let file = match File::options().read(true).write(true).open(path) {
            Ok(file) => file,
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
            Err(error) => return Err(error),
        };
        let (mut whole, mut line) = (0, Vec::new());
        let mut reader = BufReader::new(&file);
        while reader.read_until(b'\n', &mut line)? > 0 {
            if line.ends_with(b"\n") {
                self.count(&line);
                whole += line.len();
            } else {
                file.set_len(u64::try_from(whole).unwrap_or(u64::MAX))?;
            }
            line.clear();
        }
        Ok(())
    }

    /// Advances past a line of the file.
    fn count(&mut self, line: &[u8]) {
        let mut words = line.splitn(4, |byte| *byte == b' ');
        let (stamp, stream) = (words.next().unwrap_or_default(), words.next());
        let Ok(stamp) = std::str::from_utf8(stamp) else { return };
        let (tag, text) = (words.next(), words.next().unwrap_or_default());
        let stream = match stream {
            Some(b"stdout") => 0,
            Some(b"stderr") => 1,
            _ => return,
        };
        self.0[stream].count(stamp);
        // The trailing line end is not part of the text.
        self.0[stream].open = tag == Some(b"P") && text.len() > MAX_LINE_BYTES;
    }

    /// Formats a message as a line of the log.
    pub(crate) fn line(&mut self, message: &Message) -> Vec<u8> {
        let (place, stream) = match message.stderr {
            false => (&mut self.0[0], "stdout"),
            true => (&mut self.0[1], "stderr"),
        };
        let (ended, text) = match message.bytes.strip_suffix(b"\n") {
            Some(text) => (true, text),
            None => (false, &message.bytes[..]),
        };
        let full = ended || (place.open && text.len() < MAX_LINE_BYTES);
        place.open = !full && text.len() >= MAX_LINE_BYTES;
        let tag = if full { "F" } else { "P" };
        let mut line = format!("{} {stream} {tag} ", message.stamp).into_bytes();
        line.extend_from_slice(text);
        line.push(b'\n');
        line
    }

    /// The wall time in seconds from which to read the engine's messages; zero for all.
    pub(crate) fn since_secs(&self) -> i64 {
        let latest = self.0.iter().map(|place| place.stamp.as_str()).max();
        (crate::engine::millis(latest) / 1000 - OVERLAP_SECS).max(0)
    }
}

/// One pass over the engine's messages, from some time on.
#[derive(Debug, Default)]
pub(crate) struct Reading(Cursor);

impl Reading {
    /// Whether the file lacks this message. If so, the cursor advances past it.
    pub(crate) fn is_new(&mut self, file: &mut Cursor, message: &Message) -> bool {
        let stream = usize::from(message.stderr);
        let (seen, kept) = (&mut self.0.0[stream], &mut file.0[stream]);
        seen.count(&message.stamp);
        let new = (&seen.stamp, seen.count) > (&kept.stamp, kept.count);
        if new {
            kept.count(&message.stamp);
        }
        new
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs;

    fn message(stderr: bool, second: u32, text: &'static str) -> Message {
        let stamp = format!("2026-01-01T00:00:{second:02}.000000000Z");
        Message { stderr, stamp, bytes: text.into() }
    }

    fn whole(all: &[Message]) -> Vec<u8> {
        let mut cursor = Cursor::default();
        all.iter().flat_map(|message| cursor.line(message)).collect()
    }

    /// Completes a file that was truncated at `cut`.
    fn complete(all: &[Message], cut: usize) -> Vec<u8> {
        let lines = whole(all);
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("log");
        fs::write(&path, &lines[..cut]).unwrap();
        let mut cursor = Cursor::of_file(&path).unwrap();
        let mut file = fs::read(&path).unwrap();
        let mut reading = Reading::default();
        for message in all {
            if reading.is_new(&mut cursor, message) {
                file.extend(cursor.line(message));
            }
        }
        file
    }

    fn assert_completed_from_anywhere(all: &[Message]) {
        for cut in 0..=whole(all).len() {
            assert_eq!(complete(all, cut), whole(all), "cut at {cut}");
        }
    }

    #[test]
    fn a_file_that_was_cut_anywhere_is_completed_without_loss_or_repetition() {
        let all = [
            message(false, 1, "one\n"),
            message(false, 1, "two\n"),
            message(true, 1, "three\n"),
            message(false, 1, "four\n"),
            message(false, 2, "torn"),
            message(false, 3, "\n"),
            message(true, 3, "six\n"),
        ];
        assert_completed_from_anywhere(&all);
    }

    #[test]
    fn two_readings_at_once_write_every_message_once() {
        let all = [message(false, 1, "a\n"), message(false, 1, "b\n"), message(false, 2, "c\n")];
        let (mut file, mut one, mut two) =
            (Cursor::default(), Reading::default(), Reading::default());
        let mut written = Vec::new();
        for message in &all {
            for reading in [&mut one, &mut two] {
                if reading.is_new(&mut file, message) {
                    written.push(message.bytes.clone());
                }
            }
        }
        assert_eq!(written, ["a\n", "b\n", "c\n"]);
    }

    #[test]
    fn output_after_the_clock_was_set_back_is_neither_lost_nor_repeated() {
        let all = [
            message(false, 29, "a\n"),
            message(false, 30, "b\n"),
            message(false, 10, "c\n"),
            message(false, 10, "d\n"),
            message(false, 11, "e\n"),
        ];
        assert_completed_from_anywhere(&all);
    }

    #[test]
    fn a_resumed_log_request_starts_before_the_last_timestamp() {
        assert_eq!(Cursor::default().since_secs(), 0);
        let mut cursor = Cursor::default();
        cursor.count(&whole(&[message(true, 30, "x\n")]));
        assert_eq!(cursor.since_secs(), 1_767_225_600 + 28);
    }

    #[test]
    fn a_line_that_was_cut_ends_with_its_first_shorter_piece() {
        let long: &'static str = Box::leak("x".repeat(MAX_LINE_BYTES).into_boxed_str());
        let all = [message(false, 1, long), message(false, 1, long), message(false, 2, "end")];
        let tags = |all: &[Message]| -> Vec<char> {
            let text = String::from_utf8(whole(all)).unwrap();
            text.lines().filter_map(|line| line.chars().nth(38)).collect()
        };
        assert_eq!(tags(&all), ['P', 'P', 'F']);
        assert_eq!(tags(&all[2..]), ['P'], "a short line without end is one");
        // The same after a restart in the middle of the line.
        let cut = whole(&all[..2]).len();
        assert_eq!(complete(&all, cut), whole(&all));
    }
}
