//! What exists only for programs that were written for earlier releases.

use crate::consensus::inbound::reply_from;
use crate::{Attempt, ClusterMember, Restored, bootstrap_state, force_new_cluster};
use bytes::Bytes;
use quorate_log::{Done, RaftLog};
use quorate_mvcc::Mvcc;
use quorate_types::ClusterId;
use std::io;

/// The former name of [`bootstrap_state`].
#[deprecated(note = "renamed to `bootstrap_state`")]
pub fn found(state: &Mvcc, cluster: ClusterId, members: &[ClusterMember]) -> io::Result<Restored> {
    bootstrap_state(state, cluster, members)
}

/// The former name of [`force_new_cluster()`].
///
/// # Errors
/// As [`force_new_cluster()`].
#[deprecated(note = "renamed to `force_new_cluster`, etcd's name for it")]
pub fn make_alone(log: &RaftLog, member: &ClusterMember, done: Done) -> Result<(), io::Error> {
    force_new_cluster(log, member, done)
}

/// As [`crate::Consensus::leader_reply`], but without the log incarnation: callers accept the answer from
/// any log.
#[must_use]
#[deprecated(note = "use `Consensus::leader_reply`, whose answers name the log that they are from")]
pub fn leader_reply(attempt: Attempt<Bytes>) -> Bytes {
    reply_from(0, attempt)
}
