//! etcd's `--force-new-cluster`: makes a member the only one of its cluster, after the majority was
//! permanently lost.

use crate::backup::after_earlier_incarnations;
use crate::types::members::ClusterMember;
use crate::types::{Membership, Payload, Vote};
use crate::wire::lineage::{decode_lineage, encode_vote_in};
use crate::wire::{decode_vote, encode_payload};
use quorate_log::{Done, Entry, LogId, RaftLog};
use quorate_seams::{WallTime, bug};
use quorate_types::LogIndex;
use std::collections::{BTreeMap, BTreeSet};
use std::io;

/// Appends a membership with only this member to its log, while the member is stopped. This also
/// commits the uncommitted entries of the log, so nothing that this member has is lost; entries
/// that only other members had are. The member begins a new lineage, and refuses the former members.
///
/// # Errors
/// The log is empty, so there is no cluster yet, or it cannot be written.
pub fn force_new_cluster(
    log: &RaftLog,
    member: &ClusterMember,
    now: WallTime,
    done: Done,
) -> Result<(), io::Error> {
    let last = log
        .state()
        .last
        .ok_or_else(|| io::Error::other("the member has never run, so it has no cluster yet"))?;
    let voters = vec![BTreeSet::from([member.id.0])];
    let nodes = BTreeMap::from([(member.id.0, member.node())]);
    let membership = Membership::new(voters, nodes).map_err(io::Error::other)?;
    let id = LogId { term: last.term, index: LogIndex(last.index.0 + 1) };
    let payload = encode_payload(&Payload::Membership(membership));
    if !bug("raft-obeys-former-members") {
        let lineage = log.vote().map(decode_lineage).transpose()?.unwrap_or_default();
        let vote = log.vote().map(decode_vote).transpose()?;
        // The log may have been continued after a state that is of a later term.
        let vote = vote.filter(|vote| vote.leader_id.term >= last.term.0);
        let vote = vote.unwrap_or_else(|| Vote::new(last.term.0, member.id.0));
        let vote = after_earlier_incarnations(vote, now);
        // The log writes in order, and after a failure nothing more: `done` covers this write too.
        log.save_vote(encode_vote_in(lineage.successor(), &vote), Box::new(drop))
            .map_err(io::Error::other)?;
    }
    log.append(vec![Entry { id, payload }], done).map_err(io::Error::other)
}
