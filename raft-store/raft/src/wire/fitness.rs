//! The messages of [`crate::fitness`]. All are fields that are appended to other messages, whose own decoders skip
//! them.

use super::{WireError, decode, encode_message};
use crate::fitness::Report;
use bytes::Bytes;
use quorate_seams::WallTime;
use std::time::Duration;

/// More than fits into an Ethernet frame.
static PADDING: [u8; 1500] = [0; 1500];

#[derive(Clone, PartialEq, Eq, prost::Message)]
struct TrailerMsg {
    /// After a request of `Method::Hello`, and then also after its answer.
    #[prost(bytes = "bytes", tag = "102")]
    padding: Bytes,
    /// After the answer to `Method::Hello`: milliseconds of Unix time.
    #[prost(int64, optional, tag = "103")]
    wall: Option<i64>,
    /// After the answer to a heartbeat.
    #[prost(message, optional, tag = "104")]
    report: Option<ReportMsg>,
}

/// Times are in milliseconds.
#[derive(Clone, PartialEq, Eq, prost::Message)]
struct ReportMsg {
    #[prost(uint64, tag = "1")]
    log_wait: u64,
    #[prost(uint64, tag = "2")]
    state_wait: u64,
    #[prost(uint64, repeated, tag = "3")]
    unreachable: Vec<u64>,
    #[prost(bool, tag = "4")]
    is_clock_off: bool,
    #[prost(bool, tag = "5")]
    stands_aside: bool,
    #[prost(uint64, tag = "6")]
    uptime: u64,
    #[prost(bool, tag = "7")]
    has_idle_watchers: bool,
}

/// A large request of `Method::Hello`.
pub(crate) fn encode_probe() -> Bytes {
    encode_message(&TrailerMsg { padding: Bytes::from_static(&PADDING), ..TrailerMsg::default() })
}

/// Adds the time to the answer to `Method::Hello`, and makes it as large as the request.
pub(crate) fn complete_hello(
    answer: &[u8],
    request: Bytes,
    wall: WallTime,
) -> Result<Bytes, WireError> {
    let TrailerMsg { padding, .. } = decode("hello request", request)?;
    Ok(append(answer, &TrailerMsg { padding, wall: Some(wall.as_millis()), report: None }))
}

pub(crate) fn decode_wall(answer: Bytes) -> Result<Option<i64>, WireError> {
    Ok(decode::<TrailerMsg>("hello response", answer)?.wall)
}

pub(crate) fn append_report(answer: &[u8], report: Report) -> Bytes {
    let millis = |time: Duration| u64::try_from(time.as_millis()).unwrap_or(u64::MAX);
    let report = ReportMsg {
        log_wait: millis(report.log_wait),
        state_wait: millis(report.state_wait),
        unreachable: report.unreachable.into_iter().collect(),
        is_clock_off: report.is_clock_off,
        stands_aside: report.stands_aside,
        has_idle_watchers: report.has_idle_watchers,
        uptime: millis(report.uptime),
    };
    append(answer, &TrailerMsg { report: Some(report), ..TrailerMsg::default() })
}

pub(crate) fn decode_report(answer: Bytes) -> Result<Report, WireError> {
    let report = decode::<TrailerMsg>("append reply", answer)?.report.unwrap_or_default();
    Ok(Report {
        log_wait: Duration::from_millis(report.log_wait),
        state_wait: Duration::from_millis(report.state_wait),
        unreachable: report.unreachable.into_iter().collect(),
        is_clock_off: report.is_clock_off,
        stands_aside: report.stands_aside,
        has_idle_watchers: report.has_idle_watchers,
        uptime: Duration::from_millis(report.uptime),
    })
}

fn append(message: &[u8], trailer: &TrailerMsg) -> Bytes {
    [message, &encode_message(trailer)].concat().into()
}
