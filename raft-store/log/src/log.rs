//! The handle to a log.

use crate::error::{DiskError, Error};
use crate::format::{ENTRY_HEAD, FRAME_HEADER, Frame, FrameLocation, verify_entry};
use crate::recovery::{self, Recovered};
use crate::segments::LogDirectory;
use crate::shared_log::{LogContents, SharedLog};
use crate::types::{Done, Entry, Identity, LogId, LogState, Options, Stats};
use crate::view::Planned;
use crate::writer::SharedWriter;
use bytes::Bytes;
use quorate_seams::{DiskFile, Moment, SharedDisk, Thread, bug, may_block};
use quorate_types::LogIndex;
use std::ops::Range;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

/// A raft log on disk. The handle is cheap to clone.
///
/// All calls except [`RaftLog::append_at_once`] return at once. `append`, `save_vote`,
/// `truncate_after` and `purge` take a callback that runs when the call is durable. Every call that
/// returns `Ok` runs its callback exactly once, in the order of the calls, on the log's thread or
/// on the thread of an `append_at_once`; a call that returns an error never runs it. State and
/// reads reflect a call as soon as it returns.
///
/// After the first failed write or sync, every callback gets [`Error::Poisoned`], and these calls
/// no longer change what state and reads show. Only one process at a time may open a directory; the
/// owner of the data directory has to ensure that.
#[derive(Clone, Debug)]
pub struct RaftLog {
    pub(crate) handle: Arc<Handle>,
}

#[derive(Debug)]
pub(crate) struct Handle {
    pub(crate) shared: Arc<SharedLog>,
    pub(crate) directory: LogDirectory,
    incarnation: u64,
    pub(crate) writer: SharedWriter,
    thread: Thread,
}

impl RaftLog {
    /// Opens the log in a directory, or creates it. Blocks while it reads all segments.
    ///
    /// # Errors
    /// [`Error::Damaged`], [`Error::Foreign`] and [`Error::Version`] leave every file unchanged;
    /// [`Error::Options`] for sizes out of range; [`Error::Io`] if the disk fails.
    pub fn open(
        disk: SharedDisk,
        dir: &Path,
        identity: Identity,
        options: Options,
    ) -> Result<Self, Error> {
        let segment_bytes = options.segment_bytes;
        if !(4096..=1 << 30).contains(&segment_bytes) {
            return Err(Error::Options { segment_bytes });
        }
        let directory = LogDirectory { disk, path: dir.to_path_buf(), identity, options };
        let Recovered { segments, carried, view, files, incarnation, metainfo } =
            recovery::open(directory.clone())?;
        let (vote, committed) = (carried.vote.clone(), carried.committed);
        let inner = LogContents::new(view, vote, committed, files, segments.stats);
        let shared = Arc::new(SharedLog::new(inner, metainfo));
        let writer = SharedWriter::new(Arc::clone(&shared), segments, carried);
        let thread = Thread::start("raft-log", writer.clone().run())
            .map_err(DiskError::of("starting the thread for", dir))?;
        Ok(Self { handle: Arc::new(Handle { shared, directory, incarnation, writer, thread }) })
    }

    /// A random number that distinguishes this log from every other that its member may have had:
    /// the [`Options::birth`] with which it was created; 0 if there was none.
    #[must_use]
    pub fn incarnation(&self) -> u64 {
        self.handle.incarnation
    }

    /// The first and last log ids, including queued calls.
    #[must_use]
    pub fn state(&self) -> LogState {
        self.handle.shared.lock().view.state()
    }

    /// The last entry that is durable.
    #[must_use]
    pub fn durable(&self) -> Option<LogId> {
        self.handle.shared.lock().durable
    }

    /// For how long calls have waited without any of them being completed; zero if none waits.
    #[doc(hidden)]
    #[must_use]
    pub fn waiting_for(&self) -> Duration {
        let since = self.handle.shared.lock().waiting_since;
        since.map(|since| Moment::now() - since).unwrap_or_default()
    }

    /// The last saved vote, including queued calls.
    #[must_use]
    pub fn vote(&self) -> Option<Bytes> {
        self.handle.shared.lock().vote.clone()
    }

    /// The last saved commit position. After a crash it may be an older one, because it is not
    /// synced on its own.
    #[must_use]
    pub fn committed(&self) -> Option<LogId> {
        self.handle.shared.lock().committed
    }

    /// Appends entries; they must continue the log.
    ///
    /// # Errors
    /// [`Error::Gap`], [`Error::TermDecreased`], [`Error::TooLarge`], [`Error::Full`] and
    /// [`Error::Closed`] change nothing.
    pub fn append(&self, entries: Vec<Entry>, done: Done) -> Result<(), Error> {
        let frames = entries.into_iter().map(Frame::Entry).collect();
        self.handle.shared.submit(frames, done, append_to_view)
    }

    /// As [`RaftLog::append`], but if no write is in progress and the disk is fast, the calling
    /// thread writes and syncs the entries, and the callback has run when this returns. That saves
    /// a single entry the switch to the log's thread and back; under load it would be slower. The
    /// callback must not close the log.
    ///
    /// # Errors
    /// As [`RaftLog::append`].
    pub fn append_at_once(&self, entries: Vec<Entry>, done: Done) -> Result<(), Error> {
        let Handle { shared, writer, .. } = &*self.handle;
        let idle = if may_block() { writer.idle() } else { None };
        let Some(mut writer) = idle else { return self.append(entries, done) };
        if bug("log-answers-a-lone-call-before-its-sync") {
            drop(writer);
            done(Ok(()));
            return self.append(entries, Box::new(drop));
        }
        let frames = entries.into_iter().map(Frame::Entry).collect();
        shared.enqueue(frames, done, append_to_view)?;
        writer.next_group();
        drop(writer);
        // For calls that were queued meanwhile.
        shared.wake_thread();
        Ok(())
    }

    /// The entries with indexes `[start, end)`, all of them.
    ///
    /// # Errors
    /// [`Error::Missing`] when one is not in the log; [`Error::Damaged`] or [`Error::Io`] when the
    /// disk does not return what was written.
    pub fn read(&self, range: Range<u64>) -> Result<Vec<Entry>, Error> {
        self.read_bounded(range, usize::MAX)
    }

    /// The first entries of `[start, end)` whose payloads fit `max_bytes`; always at least one, unless
    /// the range is empty.
    ///
    /// # Errors
    /// As [`RaftLog::read`], for the entries that would be returned.
    pub fn read_bounded(&self, range: Range<u64>, max_bytes: usize) -> Result<Vec<Entry>, Error> {
        let plan = self.handle.shared.lock().view.plan(range, max_bytes)?;
        let load = |step| match step {
            Planned::Cached(entry) => Ok(entry),
            Planned::Stored(id, place) => self.handle.load(id, place),
        };
        plan.into_iter().map(load).collect()
    }

    /// The last entry that is followed by at least this many bytes of entries.
    #[must_use]
    pub fn beyond(&self, bytes: u64) -> Option<LogIndex> {
        self.handle.shared.lock().view.beyond(bytes)
    }

    /// Frees the cached entries that were appended before the last call; they are read from disk
    /// from then on. Call it about once a minute.
    pub fn release_memory(&self) {
        self.handle.shared.lock().view.evict_old();
    }

    /// Saves the vote: opaque bytes, at most [`crate::MAX_CALL_BYTES`].
    ///
    /// # Errors
    /// [`Error::TooLarge`], [`Error::Full`] and [`Error::Closed`] change nothing.
    pub fn save_vote(&self, vote: Bytes, done: Done) -> Result<(), Error> {
        let mut frames = vec![Frame::Vote(vote.clone())];
        if bug("log-forgets-vote") {
            frames.clear();
        }
        self.handle.shared.submit(frames, done, |inner, _| {
            inner.vote = Some(vote);
            Ok(0)
        })
    }

    /// Saves the commit position. This causes no sync: it is written with the next group.
    ///
    /// # Errors
    /// [`Error::Full`], [`Error::Closed`] and [`Error::Poisoned`] change nothing.
    pub fn save_committed(&self, committed: Option<LogId>) -> Result<(), Error> {
        self.handle.shared.submit_committed(committed)
    }

    /// Removes every entry with a greater index; with `None` every entry that is not purged.
    ///
    /// # Errors
    /// [`Error::Full`] and [`Error::Closed`] change nothing.
    pub fn truncate_after(&self, last_kept: Option<LogIndex>, done: Done) -> Result<(), Error> {
        let mut frames = vec![Frame::Truncate(last_kept)];
        if bug("log-forgets-truncation") {
            frames.clear();
        }
        self.handle.shared.submit(frames, done, |inner, _| {
            inner.view.truncate_after(last_kept);
            Ok(0)
        })
    }

    /// Purges the entries up to an id. The id may be beyond the last entry; then the log continues
    /// after it. An id below an earlier purge changes nothing.
    ///
    /// # Errors
    /// [`Error::Full`] and [`Error::Closed`] change nothing.
    pub fn purge(&self, upto: LogId, done: Done) -> Result<(), Error> {
        self.handle.shared.submit(vec![Frame::Purge(upto)], done, |inner, _| {
            inner.view.purge(upto);
            Ok(0)
        })
    }

    /// Whether [`RaftLog::sync_metainfo`] has anything to do.
    #[must_use]
    pub fn has_unsynced_metainfo(&self) -> bool {
        self.handle.shared.metainfo.is_dirty()
    }

    /// Makes durable how far the log is durable, so that damage to its last group is told from a
    /// torn write even after a power failure. Call it about once a second. It blocks, but no write
    /// waits for it.
    ///
    /// # Errors
    /// [`Error::Poisoned`] if the sync fails.
    pub fn sync_metainfo(&self) -> Result<(), Error> {
        let shared = &self.handle.shared;
        shared
            .metainfo
            .sync()
            .map_err(|error| shared.lock().poison.get_or_insert(error.poisoned()).clone())
    }

    /// Counters since the log was opened.
    #[must_use]
    pub fn stats(&self) -> Stats {
        self.handle.shared.lock().stats()
    }

    /// Completes every queued call, then stops the log's thread. Later calls get [`Error::Closed`];
    /// reads still work. Dropping the last handle closes the log too. When called from within a
    /// callback, neither waits; in that case this process must not open the directory again.
    pub fn close(&self) {
        self.handle.close();
    }
}

fn append_to_view(inner: &mut LogContents, frames: &[Frame]) -> Result<u64, Error> {
    inner.view.append(frames.iter().filter_map(Frame::entry))
}

impl Handle {
    fn load(&self, id: LogId, place: FrameLocation) -> Result<Entry, Error> {
        let path = self.directory.segment_path(place.segment);
        let file = self.shared.lock().files.get(&place.segment).cloned();
        let entry = file.map(|file| read_frame(&*file, &path, id, place));
        match entry {
            Some(Ok(Some(entry))) => Ok(entry),
            // Purged or truncated since the read was planned: its segment may contain something
            // else.
            _ if !self.shared.lock().view.is_at(id.index, place) => {
                Err(Error::Missing { index: id.index })
            }
            Some(Err(error)) => Err(error.into()),
            Some(Ok(None)) | None => Err(Error::Damaged {
                path,
                offset: u64::from(place.offset),
                reason: "an entry differs from what was written; start the member again to repair it",
            }),
        }
    }

    fn close(&self) {
        self.shared.close();
        self.thread.join();
    }
}

impl Drop for Handle {
    fn drop(&mut self) {
        self.close();
    }
}

fn read_frame(
    file: &dyn DiskFile,
    path: &Path,
    id: LogId,
    place: FrameLocation,
) -> Result<Option<Entry>, DiskError> {
    let payload = usize::try_from(place.length).unwrap_or(usize::MAX);
    let mut bytes = vec![0; FRAME_HEADER + ENTRY_HEAD + payload];
    let read = file.read_at(u64::from(place.offset), &mut bytes);
    let read = read.map_err(DiskError::of("reading", path))?;
    Ok(verify_entry(&bytes[..read], place, id))
}
