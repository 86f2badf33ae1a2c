//! Parses flag values in Go's notation.

use super::flags::{Flag, Kind};
use quorate_member::net::Url;
use quorate_types::{ContextError, go_duration};
use std::time::Duration;

/// Validates the value of a flag; the error text is Go's.
pub(crate) fn check(flag: &Flag, value: &str) -> Result<(), ContextError> {
    let wrong = |fits: bool| if fits { Ok(()) } else { Err("parse error".into()) };
    match flag.kind {
        Kind::Text | Kind::List => Ok(()),
        Kind::Switch => wrong(switch(value).is_some()),
        Kind::Unsigned => wrong(value.parse::<u64>().is_ok()),
        Kind::Signed => wrong(value.parse::<i64>().is_ok()),
        Kind::Duration => wrong(duration(value).is_some()),
        Kind::Urls if value.is_empty() => Ok(()),
        Kind::Urls => Url::list(value).map(drop).map_err(ContextError::wrap),
        Kind::Choice(choices) if choices.contains(&value) => Ok(()),
        Kind::Choice(choices) => Err(format!("must be one of {choices:?}").into()),
    }
}

/// Parses a boolean in Go's notations.
pub(crate) fn switch(value: &str) -> Option<bool> {
    match value {
        "1" | "t" | "T" | "true" | "TRUE" | "True" => Some(true),
        "0" | "f" | "F" | "false" | "FALSE" | "False" => Some(false),
        _ => None,
    }
}

/// Parses a duration that is not negative, such as `1h30m` or `1.5s`.
pub(crate) fn duration(value: &str) -> Option<Duration> {
    // Unlike in Go, a number of hours, minutes or seconds may exceed 292 years, to mean "never".
    go_duration::parse(value).or_else(|| {
        let (count, unit) = value.split_at_checked(value.len().checked_sub(1)?)?;
        let unit = go_duration::parse(&format!("1{unit}"))?.as_secs();
        count.parse::<u64>().ok()?.checked_mul(unit).map(Duration::from_secs)
    })
}

/// The items of a comma-separated list; empty for an empty text.
pub(crate) fn list(value: &str) -> Vec<String> {
    value.split(',').map(str::trim).filter(|part| !part.is_empty()).map(str::to_owned).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn durations_may_be_longer_than_in_go() {
        assert_eq!(duration("9999999h"), Some(Duration::from_secs(9_999_999 * 3600)));
        for wrong in ["", "5", "5x", "-1s", "s", "1e400h", "1s2"] {
            assert_eq!(duration(wrong), None, "{wrong}");
        }
    }
}
