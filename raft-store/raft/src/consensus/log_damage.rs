//! What a running member does about damage in a log: its own, or that of a member which starts.

use crate::consensus::Consensus;
use crate::node::log_store::to_log;
use crate::wire::{self, EntriesRequest};
use bytes::Bytes;
use openraft::async_runtime::WatchReceiver;
use quorate_log::{Entry, LogId, RaftLog};
use quorate_seams::spawn_blocking;
use quorate_types::LogIndex;
use std::io;

/// Bytes of entries in one reply, unless a single one is larger.
const REPLY_BYTES: usize = 256 * 1024;

impl Consensus {
    /// Takes the next step towards a log that is purged up to an entry, whatever the retention:
    /// makes the state durable, or purges. Repeat it until the log shows the result, which needs the
    /// entry to be committed.
    #[quorate_macros::boxed]
    pub async fn purge_log(&self, upto: LogIndex) {
        let raft = &self.inner.node.raft;
        let durable = raft.metrics().borrow_watched().snapshot.map(|id| LogIndex(id.index));
        if durable < Some(upto) {
            self.make_durable().await;
        } else if let Err(error) = raft.trigger().purge_log(upto.0).await {
            tracing::debug!(%error, "the log is not purged: the member is stopping");
        }
    }

    pub(crate) async fn serve_entries(&self, body: Bytes) -> Result<Bytes, io::Error> {
        let EntriesRequest { member, incarnation, first, last } =
            wire::decode_entries_request(body)?;
        self.caller(member, incarnation).map_err(io::Error::other)?;
        let log = self.inner.network.log.clone();
        let read = spawn_blocking(move || read_up_to(&log, first, to_log(&last.into()))).await;
        let entries = read.ok_or_else(|| io::Error::other("reading the log panicked"))?;
        Ok(wire::encode_entries(entries.map_err(io::Error::other)?))
    }
}

/// Reads entries that lead up to `last`, if the log has that very entry. Blocks.
fn read_up_to(log: &RaftLog, first: u64, last: LogId) -> Result<Vec<Entry>, quorate_log::Error> {
    let end = last.index.0.saturating_add(1);
    let vote = log.vote();
    let has_last = || log.read(last.index.0..end).is_ok_and(|it| it.iter().any(|it| it.id == last));
    let had_last = has_last();
    let entries = log.read_bounded(first..end, REPLY_BYTES)?;
    // Under one vote, a truncated entry never comes back.
    if had_last && has_last() && log.vote() == vote {
        Ok(entries)
    } else {
        Err(quorate_log::Error::Missing { index: last.index })
    }
}
