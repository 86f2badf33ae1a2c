//! Sends the state to members that fetch it.
//!
//! Invariants: only members receive it; a copy that its receiver has abandoned is removed.

use crate::consensus::Consensus;
use crate::wire::{self, FetchRequest};
use bytes::Bytes;
use futures::StreamExt;
use futures::stream::BoxStream;
use quorate_seams::sync::Mutex;
use quorate_seams::{SharedClock, Task, spawn, timeout};
use quorate_types::LogIndex;
use std::collections::BTreeMap;
use std::io;
use std::time::Duration;
use tokio::sync::mpsc;

/// How long the sender waits for the next request.
const ABANDONED: Duration = Duration::from_secs(60);

/// The transfers that this member serves, by receiver.
#[derive(Debug, Default)]
pub(crate) struct Fetches(Mutex<BTreeMap<u64, Transfer>>);

#[derive(Debug)]
struct Transfer {
    frames: mpsc::Receiver<Bytes>,
    /// Owns the copy of the state, and reads it.
    reader: Task<()>,
}

impl Fetches {
    /// Ends all transfers.
    pub(crate) async fn stop(&self) {
        let transfers = std::mem::take(&mut *self.0.lock());
        for transfer in transfers.into_values() {
            transfer.reader.stop().await;
        }
    }
}

impl Transfer {
    fn start(mut copy: BoxStream<'static, Bytes>, clock: SharedClock) -> Self {
        let (sender, frames) = mpsc::channel(1);
        let reader = spawn(async move {
            while let Some(frame) = copy.next().await {
                if !matches!(timeout(&*clock, ABANDONED, sender.send(frame)).await, Some(Ok(()))) {
                    return;
                }
            }
        });
        Self { frames, reader }
    }
}

impl Consensus {
    pub(crate) async fn serve_fetch(&self, body: Bytes) -> Result<Bytes, io::Error> {
        let FetchRequest { member, incarnation, begin } = wire::decode_fetch(body)?;
        let caller = self.caller(member, incarnation).map_err(io::Error::other)?;
        let ended = || io::Error::other("the transfer has ended");
        let before = self.inner.fetches.0.lock().remove(&member);
        let mut transfer = match begin {
            Some(index) => {
                drop(before);
                let transfer = self.begin_transfer(LogIndex(index)).await?;
                tracing::info!(
                    "sending the state to member {}, which rebuilds its own",
                    caller.label(member)
                );
                transfer
            }
            None => before.ok_or_else(ended)?,
        };
        let frame = transfer.frames.recv().await.ok_or_else(ended)?;
        self.inner.fetches.0.lock().insert(member, transfer);
        Ok(frame)
    }

    async fn begin_transfer(&self, at_least: LogIndex) -> Result<Transfer, io::Error> {
        let applied = *self.applied().borrow();
        if applied < Some(at_least) {
            return Err(io::Error::other(format!("it has not applied entry {at_least} yet")));
        }
        let snapshots = &self.inner.snapshots;
        let copy = snapshots.copy_own(self.vote()).await?;
        // The receiver relies on a vote that is not older than the copy.
        let vote = self.inner.node.raft.with_raft_state(|state| *state.vote_ref()).await;
        let frames = copy.with_vote(vote.map_err(io::Error::other)?).frames(&snapshots.traffic);
        Ok(Transfer::start(frames, self.inner.node.clock.clone()))
    }
}
