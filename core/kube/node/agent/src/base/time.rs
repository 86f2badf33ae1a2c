//! Converts wall time to the time types of API objects.

use quorate_kinds::k8s_openapi::apimachinery::pkg::apis::meta::v1::{MicroTime, Time};
use quorate_kinds::k8s_openapi::jiff::Timestamp;

/// From milliseconds since the Unix epoch, truncated to seconds.
pub(crate) fn time(ms: i64) -> Time {
    Time(Timestamp::from_second(ms.div_euclid(1000)).unwrap_or_default())
}

/// From milliseconds since the Unix epoch, with fractions of a second.
pub(crate) fn micro_time(ms: i64) -> MicroTime {
    MicroTime(Timestamp::from_millisecond(ms).unwrap_or_default())
}

/// A duration as Go prints it, to the millisecond: `250ms`, `1.5s`, `5m0s`.
pub(crate) fn go_duration(duration: std::time::Duration) -> String {
    let (seconds, millis) = (duration.as_secs(), duration.subsec_millis());
    let fraction = format!(".{millis:03}");
    let last = format!("{}{}s", seconds % 60, fraction.trim_end_matches('0').trim_end_matches('.'));
    match seconds {
        0 if millis > 0 => format!("{millis}ms"),
        ..60 => last,
        60..3600 => format!("{}m{last}", seconds / 60),
        _ => format!("{}h{}m{last}", seconds / 3600, seconds / 60 % 60),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn durations_are_printed_as_in_go() {
        let texts = [0, 250, 1500, 10_000, 300_000, 3_661_000]
            .map(|millis| go_duration(std::time::Duration::from_millis(millis)));
        assert_eq!(texts, ["0s", "250ms", "1.5s", "10s", "5m0s", "1h1m1s"]);
    }
}
