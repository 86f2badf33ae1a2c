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
