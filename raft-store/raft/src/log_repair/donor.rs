//! The calls of a repair to one other member.

use crate::lineage::Caller;
use crate::options::Options;
use crate::scratch::Scratch;
use crate::snapshot::{self, ReceivedSnapshot};
use crate::transport::{Method, Peer};
use crate::types::attempt::Attempt;
use crate::wire::{self, EntriesRequest, FetchRequest, LogIdMsg, Reply};
use bytes::Bytes;
use futures::FutureExt;
use quorate_log::{Entry, LogId};
use quorate_mvcc::Command;
use quorate_store::Txn;
use quorate_types::LogIndex;
use std::io;

/// A member that may have what this one has lost.
pub(super) struct Donor<'a> {
    pub(super) peer: Peer,
    /// Those of this member.
    pub(super) options: &'a Options,
    /// That of the damaged log.
    pub(super) incarnation: u64,
    pub(super) caller: &'a Caller<'a>,
    pub(super) scratch: &'a Scratch,
}

impl Donor<'_> {
    /// The entries after `after` and up to `last`, if its log has all of them.
    pub(super) async fn entries(
        &self,
        after: Option<LogId>,
        last: LogId,
    ) -> Result<Vec<Entry>, io::Error> {
        let mut request = EntriesRequest {
            member: self.options.id.0,
            incarnation: self.incarnation,
            first: after.map_or(0, |id| id.index.0 + 1),
            last: LogIdMsg { term: last.term.0, index: last.index.0 },
        };
        let mut entries = Vec::new();
        while request.first <= last.index.0 {
            let reply = self.call(Method::FetchEntries, wire::encode_message(&request)).await?;
            let more = wire::decode_entries(reply)?;
            if more.first().is_none_or(|entry| entry.id.index.0 != request.first) {
                return Err(self.error("it has sent other entries"));
            }
            request.first += more.len() as u64;
            entries.extend(more);
        }
        Ok(entries)
    }

    /// Its state, if that contains the entry with this index.
    pub(super) async fn state(&self, at_least: LogIndex) -> Result<ReceivedSnapshot, io::Error> {
        let request = FetchRequest {
            member: self.options.id.0,
            incarnation: self.incarnation,
            begin: Some(at_least.0),
        };
        let call = |body| {
            self.caller.call(&self.peer, Method::FetchSnapshot, body, snapshot::FRAME).boxed()
        };
        let sent = snapshot::fetch_by(&call, request, self.scratch).await?;
        if sent.meta.last_log_id.map(|id| id.index) < Some(at_least.0) {
            return Err(self.error("the state that it has sent is too old"));
        }
        Ok(sent)
    }

    /// Has it commit an entry without an effect, if it leads. Returns the index.
    pub(super) async fn commit_barrier(&self) -> Result<LogIndex, io::Error> {
        let command = Command::Txn(Txn::default()).encode().map_err(io::Error::other)?;
        match wire::decode_reply(self.call(Method::Propose, command).await?)?.1 {
            Attempt::Done(Reply { index: Some(index), .. }) => Ok(index),
            Attempt::Done(_) => Err(self.error("it takes no entry")),
            Attempt::Refused(reason) | Attempt::Unknown(reason) => Err(self.error(&reason)),
        }
    }

    async fn call(&self, method: Method, body: Bytes) -> Result<Bytes, io::Error> {
        let limit = self.options.request_timeout;
        self.caller.call(&self.peer, method, body, limit).await.map_err(io::Error::other)
    }

    fn error(&self, reason: &str) -> io::Error {
        io::Error::other(format!("{}: {reason}", self.peer))
    }
}
