//! Backups: the state in one file or in a directory, written while the member serves, and restored
//! into a new cluster. The modules document the formats.
//!
//! Invariants: a backup gets its final name only once it is complete and synced; no existing file is
//! overwritten; concurrent backups with the same name never mix; only the owner can read a backup,
//! whatever the umask; an incomplete, overlong or damaged backup is refused before it changes the
//! state.

mod directory;
mod file;
mod format;
#[cfg(test)]
mod tests;

use crate::consensus::Consensus;
use crate::scratch::Scratch;
use crate::snapshot::{Checksums, OutgoingSnapshot, Traffic, receive_in_place};
use crate::types::members::{ClusterMember, Role};
use crate::types::{Membership, Node, StoredMembership, Vote, log_id};
use crate::wire::lineage::{Lineage, decode_lineage, encode_vote_in};
use crate::wire::{decode_vote, encode_membership};
use bytes::Bytes;
use futures::StreamExt;
use openraft::async_runtime::WatchReceiver;
use quorate_mvcc::{Applied, Mvcc};
use quorate_seams::disk::{Unfinished, sync_file};
use quorate_seams::{OsDisk, WallTime, spawn_blocking};
use quorate_types::{ClusterId, LogIndex, MemberId, Term};
use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, Write};
use std::path::Path;
use std::sync::Arc;

/// The log id at which a restored cluster begins. Everything before it is in the restored state,
/// and members that join receive that state as a snapshot.
const FIRST_LOG_ID: (u64, u64) = (1, 1);

impl Consensus {
    /// Writes the applied state of this member to a new file and returns its size in bytes. Reads
    /// and writes continue meanwhile. Of several concurrent backups with the same name, the first
    /// one to finish keeps it, and the others fail.
    ///
    /// # Errors
    /// The file exists or cannot be written, or the state cannot be read. After an error no new
    /// file of that name is left.
    pub async fn backup(&self, path: &Path) -> Result<u64, io::Error> {
        let unfinished = Unfinished::new(path)?;
        let copied = self.copy().await?;
        write_file(copied, unfinished).await
    }

    /// Writes the same bytes as [`Consensus::backup`] to any writer, on threads that may block;
    /// returns the writer, flushed, and the number of bytes.
    ///
    /// # Errors
    /// The writer failed, or the state cannot be read: then the bytes written so far are useless.
    pub async fn backup_to<W: Write + Send + 'static>(
        &self,
        writer: W,
    ) -> Result<(W, u64), io::Error> {
        write(self.copy().await?, writer).await
    }

    /// Writes the applied state of this member to a new directory, file by file, and returns their
    /// size in bytes. Reads and writes continue meanwhile. Of several concurrent backups with the
    /// same name, the first one to finish keeps it, and the others fail.
    ///
    /// # Errors
    /// As for [`Consensus::backup`].
    pub async fn backup_directory(&self, path: &Path) -> Result<u64, io::Error> {
        let unfinished = Unfinished::new(path)?;
        let copied = self.copy().await?;
        spawn_blocking(move || directory::write(&copied, unfinished)).await.ok_or_else(panicked)?
    }

    async fn copy(&self) -> Result<OutgoingSnapshot, io::Error> {
        self.inner.snapshots.copy_own(self.vote()).await
    }

    pub(crate) fn vote(&self) -> Vote {
        self.inner.node.raft.metrics().borrow_watched().vote
    }
}

/// As [`Consensus::backup`], of a state that belongs to no running member. `scratch` is a directory
/// on the state's file system, which this function may empty.
///
/// # Errors
/// As for [`Consensus::backup`].
pub async fn backup_state(state: Arc<Mvcc>, scratch: &Path, path: &Path) -> Result<u64, io::Error> {
    let unfinished = Unfinished::new(path)?;
    let scratch = Scratch::open(scratch)?;
    let vote = Vote::new(state.applied().term.0, 0);
    let copy = move || OutgoingSnapshot::copy(&state, &scratch, &Checksums::default(), vote, 0);
    write_file(spawn_blocking(copy).await.ok_or_else(panicked)??, unfinished).await
}

async fn write_file(copied: OutgoingSnapshot, unfinished: Unfinished) -> Result<u64, io::Error> {
    let file = OsDisk::create_private(unfinished.temporary())?;
    let (file, bytes) = write(copied, file).await?;
    let finish = move || sync_file(&file).and_then(|()| unfinished.finish());
    let named = spawn_blocking(finish).await;
    named.ok_or_else(panicked)??;
    Ok(bytes)
}

async fn write<W: Write + Send + 'static>(
    copied: OutgoingSnapshot,
    to: W,
) -> Result<(W, u64), io::Error> {
    let mut frames = copied.frames(&Traffic::default());
    let begun = spawn_blocking(move || file::Writer::begin(to)).await;
    let mut writer = begun.ok_or_else(panicked)??;
    while let Some(frame) = frames.next().await {
        let wrote = spawn_blocking(move || writer.write(&frame).map(|()| writer)).await;
        writer = wrote.ok_or_else(panicked)??;
    }
    spawn_blocking(move || writer.finish()).await.ok_or_else(panicked)?
}

fn panicked() -> io::Error {
    io::Error::other("writing the backup panicked")
}

/// What the log of a member of a restored cluster must start with.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Restored {
    /// The last entry whose effects are in the state.
    pub last: quorate_log::LogId,
    /// The vote to save. It also makes the member begin a new lineage.
    pub vote: Bytes,
}

impl Restored {
    /// Records the time of the restore. With it, the member can join the other restored members
    /// even if they have started without it, and have lost their majority since. The terms of the new
    /// cluster begin at that time in milliseconds, and so above those of every earlier incarnation.
    ///
    /// Each member is restored at another time, so its vote names the member `own` itself. A leader that learned of a
    /// higher vote for itself, which it has never asked for, would neither lead nor step down.
    ///
    /// # Errors
    /// The vote cannot be decoded.
    pub fn at(self, now: WallTime, own: MemberId) -> Result<Self, io::Error> {
        let mut lineage = decode_lineage(self.vote.clone())?;
        lineage.since = Some(now.as_millis());
        let term = decode_vote(self.vote)?.leader_id.term;
        let vote = after_earlier_incarnations(Vote::new(term, own.0), now);
        Ok(Self { last: self.last, vote: encode_vote_in(lineage, &vote) })
    }
}

/// A vote in a term that no earlier incarnation has reached, since a cluster has less than one election in a millisecond.
/// Applications use terms as fencing tokens.
pub(crate) fn after_earlier_incarnations(vote: Vote, now: WallTime) -> Vote {
    let term = u64::try_from(now.as_millis()).unwrap_or(0);
    if term > vote.leader_id.term { Vote::new(term, vote.leader_id.voted_for) } else { vote }
}

/// Restores a backup into an empty state, as the state of a new cluster with these members.
/// `scratch` is a directory on the state's file system, which this function may empty. Blocks.
///
/// # Errors
/// The file is no backup, is damaged or incomplete, or the state is not empty or cannot be written.
pub fn restore(
    backup: &Path,
    state: &Mvcc,
    scratch: &Path,
    cluster: ClusterId,
    members: &[ClusterMember],
) -> Result<Restored, io::Error> {
    if state.applied().index.is_some() {
        return Err(io::Error::other("cannot restore into a state that is not empty"));
    }
    let scratch = Scratch::open(scratch)?;
    let copy = if backup.is_dir() {
        receive_in_place(directory::frames(backup)?, &scratch)?
    } else {
        receive_in_place(file::Frames::open(backup)?, &scratch)?
    };
    state.install(&copy.join("state")).map_err(io::Error::other)?;
    bootstrap_state(state, cluster, members)
}

/// Makes an existing state the initial state of a new cluster with these members. Blocks.
///
/// # Errors
/// The state cannot be written.
pub fn bootstrap_state(
    state: &Mvcc,
    cluster: ClusterId,
    members: &[ClusterMember],
) -> Result<Restored, io::Error> {
    let (term, index) = FIRST_LOG_ID;
    let applied = Applied {
        index: Some(LogIndex(index)),
        term: Term(term),
        membership: encode_membership(&membership(members)?),
    };
    state.bootstrap(cluster, applied).map_err(io::Error::other)?;
    let last = quorate_log::LogId { term: Term(term), index: LogIndex(index) };
    let first = members.first().map_or(0, |member| member.id.0);
    let vote = encode_vote_in(Lineage::default().successor(), &Vote::new(term, first));
    Ok(Restored { last, vote })
}

fn membership(members: &[ClusterMember]) -> Result<StoredMembership, io::Error> {
    let nodes: BTreeMap<u64, Node> =
        members.iter().map(|member| (member.id.0, member.node())).collect();
    let voters = members.iter().filter(|member| member.role == Role::Voter);
    let voters: BTreeSet<u64> = voters.map(|member| member.id.0).collect();
    let membership = Membership::new(vec![voters], nodes).map_err(io::Error::other)?;
    Ok(StoredMembership::new(Some(log_id(FIRST_LOG_ID.0, FIRST_LOG_ID.1)), membership))
}
