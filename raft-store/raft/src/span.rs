//! The `tracing` spans of consensus. They name members and sizes, never keys or values.

use crate::types::members::MembershipChange;
use quorate_types::MemberId;
use tracing::field::Empty;
use tracing::{Span, debug_span};

const TARGET: &str = "quorate::span::raft";

/// A proposal, from its submission until this member has applied it.
pub(crate) fn propose(member: MemberId, bytes: usize) -> Span {
    debug_span!(
        target: TARGET,
        "raft.propose",
        member = %hex(member),
        // Signed, because OpenTelemetry exports unsigned numbers as text.
        bytes = i64::try_from(bytes).ok(),
        outcome = Empty,
        otel.status_code = Empty,
    )
}

/// A change of the membership, at the member that was asked for it.
pub(crate) fn change_members(member: MemberId, change: &MembershipChange) -> Span {
    let (change, peer) = match change {
        MembershipChange::Add { id, .. } => ("add", id),
        MembershipChange::Promote { id } => ("promote", id),
        MembershipChange::Remove { id, .. } => ("remove", id),
        MembershipChange::Move { id, .. } => ("move", id),
        MembershipChange::Publish { id, .. } => ("publish", id),
    };
    debug_span!(
        target: TARGET,
        "raft.change_members",
        member = %hex(member),
        change,
        peer = %hex(*peer),
        outcome = Empty,
        otel.status_code = Empty,
    )
}

/// A step with a snapshot, which no request has caused.
macro_rules! snapshot {
    ($name:literal, $($fields:tt)*) => {
        debug_span!(
            target: TARGET,
            parent: None,
            $name,
            $($fields)*,
            outcome = Empty,
            otel.status_code = Empty,
        )
    };
}

/// Making the state durable up to an index.
pub(crate) fn build_snapshot(index: Option<u64>) -> Span {
    snapshot!("raft.build_snapshot", index = index.and_then(|index| i64::try_from(index).ok()))
}

/// Copying the state and sending it, until the peer has installed it.
pub(crate) fn send_snapshot(peer: MemberId) -> Span {
    snapshot!("raft.send_snapshot", peer = %hex(peer))
}

/// Receiving a snapshot and installing it.
pub(crate) fn install_snapshot(member: MemberId) -> Span {
    snapshot!("raft.install_snapshot", member = %hex(member))
}

/// Ends a span with the outcome of its work. The error is left out, because it may quote a key.
pub(crate) fn end<T, E>(span: Span, result: Result<T, E>) -> Result<T, E> {
    if !span.is_disabled() {
        span.record("outcome", if result.is_ok() { "ok" } else { "failed" });
        span.record("otel.status_code", result.is_err().then_some("error"));
    }
    result
}

/// An id as `etcdctl` shows it.
fn hex(member: MemberId) -> String {
    format!("{:x}", member.0)
}
