//! Computes the digests of entries while they are applied.

use bytes::Bytes;
use quorate_types::{LogIndex, Revision, Term};

/// The changes of a log entry, from its first command for a [`crate::Machine`] on. Answers are not
/// part of the digest: their wording may differ between builds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Digest {
    /// The store's revision before that command.
    pub(super) revision: Revision,
    /// CRC-32C of the changes, as the history stores them.
    pub(super) checksum: u32,
}

/// An entry that has run the application's code.
#[derive(Debug)]
pub(crate) struct ComputedEntry {
    pub(super) index: LogIndex,
    pub(super) term: Term,
    pub(super) digest: Digest,
    pub(super) commands: Bytes,
    /// What a machine has passed to [`crate::MachineView::report_unreadable`].
    pub(super) unreadable: Option<String>,
}

/// Collects a [`ComputedEntry`] for each entry of a batch that has a machine's command.
#[derive(Debug, Default)]
pub(crate) struct Recorder {
    /// The digest of the current entry so far; `None` before its first such command.
    digest: Option<Digest>,
    /// The first thing that a machine could not read in the current entry.
    unreadable: Option<String>,
    entries: Vec<ComputedEntry>,
}

impl Recorder {
    /// Notes that a machine has run a command on the state at this revision.
    pub(crate) fn command(&mut self, revision: Revision, unreadable: Option<String>) {
        self.digest.get_or_insert(Digest { revision, checksum: 0 });
        self.unreadable = self.unreadable.take().or(unreadable);
    }

    /// Notes a change, as the history stores it.
    pub(crate) fn change(&mut self, rev_key: &[u8], stored: &[u8]) {
        if let Some(Digest { checksum, .. }) = &mut self.digest {
            *checksum = crc32c::crc32c_append(crc32c::crc32c_append(*checksum, rev_key), stored);
        }
    }

    /// Notes the end of the entry with these commands.
    pub(crate) fn end_entry(&mut self, index: LogIndex, term: Term, commands: Bytes) {
        if let Some(digest) = self.digest.take() {
            let unreadable = self.unreadable.take();
            self.entries.push(ComputedEntry { index, term, digest, commands, unreadable });
        }
    }

    pub(crate) fn into_entries(self) -> Vec<ComputedEntry> {
        self.entries
    }
}
