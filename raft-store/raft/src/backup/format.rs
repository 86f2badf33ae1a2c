//! The first line of a backup, which says what it is and ends with the number of its format.

use std::io::{self, BufRead, Read};
use std::path::Path;

/// No first line of any format is longer.
const LINE_BYTES: u64 = 64;

/// Reads the first line of the backup at `path`, and fails unless it is `expected`.
pub(super) fn check(from: &mut impl BufRead, expected: &str, path: &Path) -> io::Result<()> {
    let mut line = Vec::new();
    Read::take(from, LINE_BYTES).read_until(b'\n', &mut line)?;
    if line == expected.as_bytes() {
        return Ok(());
    }
    let path = path.display();
    let reason = match (split(&String::from_utf8_lossy(&line)), split(expected)) {
        (Some((kind, found)), Some((own_kind, own))) if kind == own_kind => format!(
            "{path} is a backup of format {found}, but this program reads format {own}: restore it \
             with the version that wrote it"
        ),
        _ if line.is_empty() => format!("{path} is not a backup: the file is empty"),
        _ => format!("{path} is not a backup; if it is compressed or an archive, unpack it first"),
    };
    Err(io::Error::new(io::ErrorKind::InvalidData, reason))
}

/// What a line says that it is, and its number.
fn split(line: &str) -> Option<(&str, u32)> {
    let (kind, number) = line.strip_suffix('\n')?.rsplit_once(' ')?;
    Some((kind, number.parse().ok()?))
}
