//! What exists only for programs that were written for earlier releases.

use crate::RaftLog;

impl RaftLog {
    /// The former name of [`RaftLog::incarnation`].
    #[must_use]
    #[deprecated(note = "renamed to `incarnation`")]
    pub fn birth(&self) -> u64 {
        self.incarnation()
    }
}
