//! Sends the state to another member as a snapshot, and receives it.
//!
//! The sender copies its state (by hard links) and offers the list of files. The receiver replies
//! how much of each file it has: from a transfer that broke off, or in its own state since an
//! earlier snapshot. Only the rest is sent.
//!
//! Invariants: every chunk and every file carries a CRC-32C; a file is reused for another one only
//! if name or position, length and checksum of the whole file match; a received directory is
//! complete, verified and synced before it is installed; file names from the network never point
//! outside the directory; a copy is read completely before it is sent, so that damage does not
//! spread.

mod checksums;
mod fetch;
mod receiver;
mod sender;
#[cfg(test)]
pub(crate) mod tests;
mod traffic;
mod writer;

pub(crate) use checksums::Checksums;
pub(crate) use fetch::{FRAME, fetch_by};
pub(crate) use receiver::{ReceivedSnapshot, SnapshotReceiver, receive_in_place};
pub(crate) use sender::OutgoingSnapshot;
pub use traffic::SnapshotTraffic;
pub(crate) use traffic::Traffic;

use crate::scratch::Scratch;
use crate::state_handle::{StateHandle, WeakStateHandle};
use crate::types::{SnapshotMeta, Vote, applied_id};
use crate::wire::decode_membership;
use quorate_mvcc::Applied;
use quorate_seams::spawn_blocking;
use std::io;

/// Sender and receiver of one member. Clones share everything.
#[derive(Clone, Debug)]
pub(crate) struct Snapshots {
    scratch: Scratch,
    checksums: Checksums,
    state: WeakStateHandle,
    pub(crate) receiver: SnapshotReceiver,
    pub(crate) traffic: Traffic,
}

impl Snapshots {
    pub(crate) fn new(scratch: Scratch, state: WeakStateHandle) -> Self {
        let (checksums, traffic) = (Checksums::default(), Traffic::default());
        let receiver = SnapshotReceiver::new(
            scratch.clone(),
            Some(state.clone()),
            checksums.clone(),
            traffic.clone(),
        );
        Self { scratch, checksums, state, receiver, traffic }
    }

    /// Copies the state, to be sent to the log with this incarnation; 0 is for any.
    pub(crate) async fn copy(
        &self,
        state: StateHandle,
        vote: Vote,
        incarnation: u64,
    ) -> Result<OutgoingSnapshot, io::Error> {
        let (scratch, checksums) = (self.scratch.clone(), self.checksums.clone());
        let copy = move || OutgoingSnapshot::copy(&state, &scratch, &checksums, vote, incarnation);
        let copied = spawn_blocking(copy).await;
        copied.ok_or_else(|| io::Error::other("copying the state panicked"))?
    }

    /// Reads all of a copy. If it is damaged, so is the state, which records that.
    pub(crate) async fn verify(
        &self,
        copy: OutgoingSnapshot,
    ) -> Result<OutgoingSnapshot, io::Error> {
        let state = self.own()?;
        let verify = move || state.verify_checkpoint(&copy.dir()).map(|()| copy);
        let verified = spawn_blocking(verify).await;
        verified
            .ok_or_else(|| io::Error::other("verifying the state panicked"))?
            .map_err(io::Error::other)
    }

    /// Copies and verifies this member's own state.
    pub(crate) async fn copy_own(&self, vote: Vote) -> Result<OutgoingSnapshot, io::Error> {
        self.verify(self.copy(self.own()?, vote, 0).await?).await
    }

    fn own(&self) -> Result<StateHandle, io::Error> {
        self.state.upgrade().ok_or_else(|| io::Error::other("the member has stopped"))
    }
}

pub(crate) fn snapshot_meta(applied: &Applied) -> Result<SnapshotMeta, io::Error> {
    Ok(SnapshotMeta {
        last_log_id: applied_id(applied),
        last_membership: decode_membership(&applied.membership)?,
    })
}
