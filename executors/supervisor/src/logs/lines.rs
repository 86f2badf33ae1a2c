//! Converts log lines in the CRI format (`time stream F|P text`) to the original output. Pure.
//!
//! Invariant: without timestamps, the result equals the bytes that the container wrote, even if the
//! last line has no line break.

use jiff::Timestamp;

/// Strips the header of log lines, which may arrive in arbitrary chunks.
#[derive(Clone, Debug, Default)]
pub(super) struct Unframer {
    /// Prefix each line with its timestamp.
    pub(super) timestamps: bool,
    /// Skip output that was written before this time, in milliseconds since the Unix epoch.
    pub(super) since_ms: Option<i64>,
    /// The start of a log line that has not arrived completely.
    pending: Vec<u8>,
    /// The last line has no line break yet: its tag was `P`.
    pub(super) open: bool,
}

impl Unframer {
    /// Creates the converter with these settings.
    pub(super) fn new(timestamps: bool, since_ms: Option<i64>) -> Self {
        Self { timestamps, since_ms, ..Self::default() }
    }

    /// How many of the bytes that it was given belong to a line that is not complete.
    pub(super) fn pending_bytes(&self) -> u64 {
        self.pending.len() as u64
    }

    /// Appends to `out` the output that these bytes of a log file contain.
    pub(super) fn push(&mut self, bytes: &[u8], out: &mut Vec<u8>) {
        for piece in bytes.split_inclusive(|byte| *byte == b'\n') {
            self.pending.extend_from_slice(piece);
            if piece.ends_with(b"\n") {
                let line = std::mem::take(&mut self.pending);
                self.line(&line[..line.len() - 1], out);
            }
        }
    }

    fn line(&mut self, line: &[u8], out: &mut Vec<u8>) {
        let mut words = line.splitn(4, |byte| *byte == b' ');
        let (Some(stamp), Some(_stream), Some(tag)) = (words.next(), words.next(), words.next())
        else {
            return;
        };
        if self.since_ms.is_some_and(|since| is_before(stamp, since)) {
            return;
        }
        if self.timestamps && !self.open {
            out.extend_from_slice(stamp);
            out.push(b' ');
        }
        out.extend_from_slice(words.next().unwrap_or_default());
        self.open = tag == b"P";
        if !self.open {
            out.push(b'\n');
        }
    }
}

pub(super) fn is_before(stamp: &[u8], since_ms: i64) -> bool {
    let stamp = std::str::from_utf8(stamp).ok().and_then(|stamp| stamp.parse::<Timestamp>().ok());
    stamp.is_some_and(|stamp| stamp.as_millisecond() < since_ms)
}

#[cfg(test)]
mod tests {
    use super::*;

    const TEXT: &str = "\
2026-01-01T00:00:00.5Z stdout F one
2026-01-01T00:00:01Z stderr P two, 
2026-01-01T00:00:01Z stderr F second half
2026-01-01T00:00:02.000000001Z stdout F 
2026-01-01T00:00:03Z stdout F four words in it\r
2026-01-01T01:00:04+01:00 stdout P 42
";

    fn unframed(mut unframer: Unframer, piece: usize) -> String {
        let mut out = Vec::new();
        TEXT.as_bytes().chunks(piece).for_each(|piece| unframer.push(piece, &mut out));
        String::from_utf8(out).unwrap()
    }

    #[test]
    fn output_is_the_same_for_any_chunking() {
        for piece in [1, 7, TEXT.len()] {
            let all = unframed(Unframer::default(), piece);
            assert_eq!(all, "one\ntwo, second half\n\nfour words in it\r\n42");
        }
        let since = Unframer::new(true, Some(1_767_225_602_000));
        let stamped = "2026-01-01T00:00:02.000000001Z \n2026-01-01T00:00:03Z four words in it\r\n\
                       2026-01-01T01:00:04+01:00 42";
        assert_eq!(unframed(since, TEXT.len()), stamped);
        let mut odd = Vec::new();
        Unframer::default().push(b"T stdout F \xff\0\xfe\n", &mut odd);
        assert_eq!(odd, b"\xff\0\xfe\n", "it need not be text");
    }
}
