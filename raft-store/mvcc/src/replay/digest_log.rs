//! The digests of entries that have run the application's code, so that a replay by other code cannot
//! silently rewrite what was acknowledged.
//!
//! The file is a row of records: index, term and revision (64 bits each), the digest's checksum, and
//! a CRC-32C of the log's incarnation and all of these (32 bits each). Numbers are big-endian.
//! Records that are torn, or belong to another log, are ignored.
//!
//! Invariant: a digest is durable before its entry is written to the state or answered.

use super::recorder::{ComputedEntry, Digest};
use crate::{Error, Machines};
use bytes::{Buf, BufMut};
use quorate_seams::disk::{self, Open, SharedDisk};
use quorate_types::{LogIndex, Revision, Term};
use std::collections::BTreeMap;
use std::io;
use std::path::PathBuf;

const RECORD_BYTES: usize = 32;
/// The file is rewritten once it has this many records that the durable state makes needless.
const NEEDLESS_RECORDS: usize = 4096;

/// The file of digests; see [`crate::Mvcc::guard_replay`].
#[derive(Debug)]
pub struct DigestLog {
    disk: SharedDisk,
    path: PathBuf,
    incarnation: u64,
    /// The last entry that may have been applied before this start.
    replay_end: Option<LogIndex>,
    digests: BTreeMap<(LogIndex, Term), Digest>,
    /// The number of records in the file.
    records: usize,
}

impl DigestLog {
    /// Reads the digests for the Raft log with this incarnation and last entry. The file is created
    /// with the first digest.
    ///
    /// # Errors
    /// The file exists and cannot be read.
    pub fn open(
        disk: SharedDisk,
        path: PathBuf,
        incarnation: u64,
        last_entry: Option<LogIndex>,
    ) -> Result<Self, Error> {
        let bytes = match disk::read(&*disk, &path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Vec::new(),
            read => read.map_err(Error::io("read", &path))?,
        };
        let chunks = bytes.chunks_exact(RECORD_BYTES);
        let records = chunks.len();
        let digests = chunks.filter_map(|record| decode(incarnation, record)).collect();
        Ok(Self { disk, path, incarnation, replay_end: last_entry, digests, records })
    }

    /// Refuses a result that may differ from the one that the entry had before.
    pub(super) fn check(&self, entry: &ComputedEntry, machines: &Machines) -> Result<(), Error> {
        let reason = match (self.digests.get(&(entry.index, entry.term)), &entry.unreadable) {
            (Some(before), _) if *before == entry.digest => return Ok(()),
            (_, Some(reason)) if Some(entry.index) <= self.replay_end => reason.clone(),
            (Some(_), _) => {
                format!("it writes other keys or values than {} records", self.path.display())
            }
            (None, _) => return Ok(()),
        };
        let command = machines.describe(&entry.commands);
        Err(Error::Replay { index: entry.index, command, reason })
    }

    /// Makes the digests of entries durable, and forgets those that are never replayed again.
    pub(super) fn record(
        &mut self,
        entries: &[ComputedEntry],
        durable: Option<LogIndex>,
    ) -> Result<(), Error> {
        while self.digests.first_key_value().is_some_and(|((index, _), _)| Some(*index) <= durable)
        {
            self.digests.pop_first();
        }
        let mut added = Vec::new();
        for entry in entries {
            let id = (entry.index, entry.term);
            if self.digests.insert(id, entry.digest).is_none() {
                added.extend(encode(self.incarnation, id, entry.digest));
            }
        }
        let written = if added.is_empty() {
            Ok(())
        } else if self.records == 0 || self.records >= self.digests.len() + NEEDLESS_RECORDS {
            self.rewrite()
        } else {
            self.append(&added)
        };
        written.map_err(Error::io("write", &self.path))
    }

    fn append(&mut self, records: &[u8]) -> io::Result<()> {
        let file = self.disk.open(&self.path, Open::Write)?;
        file.write_at((self.records * RECORD_BYTES) as u64, &[records])?;
        self.records += records.len() / RECORD_BYTES;
        file.sync_data()
    }

    fn rewrite(&mut self) -> io::Result<()> {
        let records =
            self.digests.iter().map(|(id, digest)| encode(self.incarnation, *id, *digest));
        let bytes: Vec<u8> = records.flatten().collect();
        self.records = self.digests.len();
        disk::replace(&*self.disk, &self.path, &bytes)
    }
}

fn encode(incarnation: u64, (index, term): (LogIndex, Term), digest: Digest) -> Vec<u8> {
    let mut record = Vec::with_capacity(RECORD_BYTES);
    record.put_u64(index.0);
    record.put_u64(term.0);
    record.put_i64(digest.revision.0);
    record.put_u32(digest.checksum);
    let crc = crc32c::crc32c_append(crc32c::crc32c(&incarnation.to_be_bytes()), &record);
    record.put_u32(crc);
    record
}

fn decode(incarnation: u64, record: &[u8]) -> Option<((LogIndex, Term), Digest)> {
    let mut rest = record;
    let id = (LogIndex(rest.get_u64()), Term(rest.get_u64()));
    let digest = Digest { revision: Revision(rest.get_i64()), checksum: rest.get_u32() };
    (encode(incarnation, id, digest) == record).then_some((id, digest))
}

#[cfg(test)]
mod tests {
    use super::*;
    use bytes::Bytes;
    use quorate_seams::Seams;

    fn entry(index: u64, checksum: u32) -> ComputedEntry {
        let digest = Digest { revision: Revision(1), checksum };
        let index = LogIndex(index);
        ComputedEntry { index, term: Term(1), digest, commands: Bytes::new(), unreadable: None }
    }

    #[test]
    fn digests_last_until_the_state_is_durable_and_count_only_for_their_log() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("digests");
        let open = |log| DigestLog::open(Seams::system().disk, path.clone(), log, None).unwrap();
        let takes = |log, entry| open(log).check(&entry, &Machines::default()).is_ok();
        let many: Vec<_> = (1..=5000).map(|index| entry(index, 7)).collect();
        open(1).record(&many, None).unwrap();
        open(1).record(&[entry(5001, 7)], None).unwrap();
        for index in [1, 5001] {
            assert!(takes(1, entry(index, 7)));
            assert!(!takes(1, entry(index, 8)));
            assert!(takes(2, entry(index, 8)));
        }

        open(1).record(&[entry(5002, 7)], Some(LogIndex(5000))).unwrap();
        assert_eq!(std::fs::read(&path).unwrap().len(), 2 * RECORD_BYTES);
        assert!(!takes(1, entry(5001, 8)));
    }
}
