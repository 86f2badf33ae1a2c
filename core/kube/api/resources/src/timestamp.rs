//! RFC 3339 timestamps in whole seconds, as metadata carries them.
//!
//! The calendar is the proleptic Gregorian one; leap seconds do not exist, as in Unix time.

use jiff::SignedDuration;
use jiff::civil::{DateTime, date};
use jiff::fmt::temporal::Pieces;
use quorate_seams::WallTime;

const EPOCH: DateTime = date(1970, 1, 1).at(0, 0, 0, 0);
/// The zero value of Go's times, which stands for none.
#[doc(hidden)]
pub const ZERO: &str = "0001-01-01T00:00:00Z";

/// The first second of the year 0. Go cannot read a negative year.
pub(crate) const EARLIEST: i64 = -62_167_219_200;
/// The last second that the `Time` of `k8s-openapi` can hold. An object with a later one cannot be decoded.
pub(crate) const LATEST: i64 = 253_402_207_200;

/// Formats a wall time: `2026-11-24T00:05:34Z`.
#[must_use]
pub fn format(time: WallTime) -> String {
    from_unix(time.as_secs())
}

/// Formats seconds since the Unix epoch. Times after the year 9999 become its end.
#[must_use]
pub fn from_unix(seconds: i64) -> String {
    let time = EPOCH.saturating_add(SignedDuration::from_secs(seconds));
    format!("{time:.0}Z")
}

/// Reads a timestamp as seconds since the Unix epoch; fractions are cut off, offsets applied.
#[must_use]
pub fn parse(text: &str) -> Option<i64> {
    // Not with jiff's `Timestamp`, which ends a day before the year 9999 does: people write its
    // last day for "never".
    let read = Pieces::parse(text).ok().filter(|_| is_rfc3339(text))?;
    let since = read.date().to_datetime(read.time()?).duration_since(EPOCH);
    let whole = since.as_secs() - i64::from(since.subsec_nanos() < 0);
    Some(whole - i64::from(read.to_numeric_offset()?.seconds()))
}

/// Whether date, time and zone are spelled as Go requires. Its clients cannot list objects if one has another spelling.
pub(crate) fn is_spelled_for_go(text: &str) -> bool {
    let fits = |(byte, form): (u8, u8)| byte == form || form == b'0' && byte.is_ascii_digit();
    let offset = text.get(19..).and_then(|rest| rest.split_once(['+', '-']));
    text.bytes().zip(*b"0000-00-00T00:00:00").all(fits)
        && text.get(17..19).is_some_and(|second| second != "60")
        && !text.ends_with('z')
        && offset.is_none_or(|(_, offset)| offset < "24")
}

/// Respells a time in UTC, with so many digits of its fraction. `None` if it is none, or Go could not read it.
pub(crate) fn respell(text: &str, digits: usize) -> Option<String> {
    let mut spelled = from_unix(parse(text).filter(|seconds| *seconds >= EARLIEST)?);
    if digits > 0 {
        let (_, fraction) = text.split_once(['.', ',']).unwrap_or_default();
        let fraction = fraction.chars().take_while(char::is_ascii_digit);
        let fraction: String = fraction.chain(std::iter::repeat('0')).take(digits).collect();
        spelled.insert_str(spelled.len() - 1, &format!(".{fraction}"));
    }
    Some(spelled)
}

/// Whether separators stand where they must: jiff also reads the other forms of ISO 8601 and names of
/// zones, which Kubernetes refuses.
fn is_rfc3339(text: &str) -> bool {
    let bytes = text.as_bytes();
    let has = |at: usize, mark: u8| bytes.get(at) == Some(&mark);
    let zone = bytes.len().checked_sub(6).and_then(|at| bytes.get(at..));
    has(4, b'-')
        && has(7, b'-')
        && has(13, b':')
        && has(16, b':')
        && (text.ends_with(['Z', 'z']) || matches!(zone, Some([b'+' | b'-', _, _, b':', _, _])))
}

/// Formats a duration in seconds with one or two units.
#[doc(hidden)]
#[must_use]
pub fn duration(seconds: i64) -> String {
    const MINUTE: i64 = 60;
    const HOUR: i64 = 60 * MINUTE;
    const DAY: i64 = 24 * HOUR;
    const YEAR: i64 = 365 * DAY;
    let two = |unit: i64, name: &str, part: i64, part_name: &str| {
        let rest = seconds % unit / part;
        let whole = seconds / unit;
        if rest == 0 { format!("{whole}{name}") } else { format!("{whole}{name}{rest}{part_name}") }
    };
    match seconds {
        ..-1 => "<invalid>".to_owned(),
        -1..0 => "0s".to_owned(),
        _ if seconds < 2 * MINUTE => format!("{seconds}s"),
        _ if seconds < 10 * MINUTE => two(MINUTE, "m", 1, "s"),
        _ if seconds < 3 * HOUR => format!("{}m", seconds / MINUTE),
        _ if seconds < 8 * HOUR => two(HOUR, "h", MINUTE, "m"),
        _ if seconds < 2 * DAY => format!("{}h", seconds / HOUR),
        _ if seconds < 8 * DAY => two(DAY, "d", HOUR, "h"),
        _ if seconds < 2 * YEAR => format!("{}d", seconds / DAY),
        _ if seconds < 8 * YEAR => two(YEAR, "y", DAY, "d"),
        _ => format!("{}y", seconds / YEAR),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn known_moments_read_as_published() {
        assert_eq!(from_unix(0), "1970-01-01T00:00:00Z");
        assert_eq!(from_unix(951_782_400), "2000-02-29T00:00:00Z");
        assert_eq!(from_unix(1_767_225_600), "2026-01-01T00:00:00Z");
        assert_eq!(parse("2026-01-01T02:00:00.123456+02:00"), Some(1_767_225_600));
        assert_eq!(parse("2026-02-30T00:00:00Z"), None, "a day that does not exist");
        assert_eq!(parse("yesterday"), None);
        assert_eq!(parse("2026-01-01T00:00:00"), None, "the zone is missing");
        assert_eq!(parse("1969-12-31T23:59:59.5Z"), Some(-1), "fractions are cut off");
        assert_eq!(from_unix(i64::MAX), "9999-12-31T23:59:59Z");
        assert_eq!(parse("9999-12-31T23:59:59Z"), Some(253_402_300_799), "the last second");
    }

    #[test]
    fn other_forms_of_iso_8601_are_refused_as_in_kubernetes() {
        for text in [
            "20260101T000000Z",
            "2026-01-01T00Z",
            "2026-01-01T00:00Z",
            "+002026-01-01T00:00:00Z",
            "2026-01-01T00:00:00+02",
            "2026-01-01T00:00:00+0200",
            "2026-01-01T00:00:00+02:00:00",
            "2026-01-01T00:00:00+02:00[Europe/Berlin]",
            "2026-01-01T00:00:00Z[UTC]",
            "2026-01-01T00:00:00+99:99",
        ] {
            assert_eq!(parse(text), None, "{text}");
        }
    }

    proptest! {
        #[test]
        fn every_second_reads_back(seconds in -62_135_596_800i64..253_402_300_799) {
            prop_assert_eq!(parse(&from_unix(seconds)), Some(seconds));
        }
    }
}
