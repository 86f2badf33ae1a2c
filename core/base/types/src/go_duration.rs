//! Durations in the syntax of Go's `time.ParseDuration`: `1h30m`, `-1.5s`.

use std::time::Duration;

const SECOND: i128 = 1_000_000_000;

/// Parses a duration that is not negative.
#[must_use]
pub fn parse(text: &str) -> Option<Duration> {
    parse_nanos(text)?.try_into().ok().map(Duration::from_nanos)
}

/// Parses a duration into nanoseconds.
#[must_use]
pub fn parse_nanos(text: &str) -> Option<i64> {
    let mut rest = text.strip_prefix(['+', '-']).unwrap_or(text);
    if rest == "0" {
        return Some(0);
    }
    let is_numeric = |c: char| c.is_ascii_digit() || c == '.';
    let mut nanos = 0;
    loop {
        let (number, after) = rest.split_at(rest.find(|c| !is_numeric(c))?);
        let (unit, after) = after.split_at(after.find(is_numeric).unwrap_or(after.len()));
        let unit = match unit {
            "ns" => 1,
            "us" | "µs" | "μs" => 1000,
            "ms" => 1_000_000,
            "s" => SECOND,
            "m" => 60 * SECOND,
            "h" => 3600 * SECOND,
            _ => return None,
        };
        let (whole, fraction) = number.split_once('.').unwrap_or((number, ""));
        let whole: u64 =
            if whole.is_empty() && !fraction.is_empty() { 0 } else { whole.parse().ok()? };
        nanos = (i128::from(whole) * unit + fraction_of(fraction, unit)?).checked_add(nanos)?;
        rest = after;
        if rest.is_empty() {
            return (if text.starts_with('-') { -nanos } else { nanos }).try_into().ok();
        }
    }
}

/// The part of a unit that the digits after a decimal point stand for.
#[must_use]
pub fn fraction_of(digits: &str, unit: i128) -> Option<i128> {
    let mut digits = digits.chars().rev();
    digits.try_fold(0, |sum, digit| Some((sum + i128::from(digit.to_digit(10)?) * unit) / 10))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn durations_are_read_as_go_reads_them() {
        for (text, millis) in [("1h30m", 5_400_000), ("1.5s", 1_500), ("+100ms", 100), ("0", 0)] {
            assert_eq!(parse(text), Some(Duration::from_millis(millis)), "{text}");
        }
        assert_eq!(parse_nanos("-.5us"), Some(-500));
        for wrong in ["", "5", "5x", "-1s", "s", ".s", "1e400h", "1s2", "1s0", "2562048h"] {
            assert_eq!(parse(wrong), None, "{wrong}");
        }
    }
}
