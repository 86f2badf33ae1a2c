//! Turns the record into the configuration with which this process writes.
//!
//! Invariant: there is no fallback. A process that lacks a key of the record writes nothing, and neither does one that is
//! configured to encrypt what the record has in plain text.

use super::record::{Announcement, Record};
use crate::Encryption;
use quorate_seams::sync::Mutex;
use quorate_store::Error;
use std::sync::Arc;

/// The configuration to write with; `None` if the process has no keys, and needs none.
pub(super) type Writing = Option<Arc<Encryption>>;

/// Why a process cannot write as the record says.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum Unfit {
    #[error("the cluster encrypts with the key {0}, and this instance has no encryption keys")]
    NoKeys(String),
    #[error("the cluster encrypts with the key {0}, which this instance lacks: add it to its keys")]
    MissingKey(String),
    #[error("this instance is configured to encrypt what the cluster still writes in plain text")]
    Unencrypted,
}

/// For the leader, which reads the record with every command that writes.
#[derive(Debug)]
pub struct Writer {
    own: Writing,
    /// The text of the last record, and what follows from it.
    last: Mutex<Option<(Vec<u8>, Writing)>>,
}

impl Writer {
    /// For a process with this configuration, or with none.
    #[must_use]
    pub fn new(own: Option<Arc<Encryption>>) -> Self {
        Self { own, last: Mutex::default() }
    }

    /// What to encrypt with, given the value of [`RECORD`](super::RECORD).
    ///
    /// # Errors
    /// This process must not write. Another leader may be able to.
    pub fn under(&self, record: Option<&[u8]>) -> Result<Option<Arc<Encryption>>, Error> {
        let Some(text) = record else { return Ok(self.own.clone()) };
        let mut last = self.last.lock();
        if let Some((known, writing)) = &*last
            && known == text
        {
            return Ok(writing.clone());
        }
        let writing = writing(self.own.as_ref(), Some(&Record::parse(text)?))
            .map_err(|unfit| Error::unavailable(format!("the leader cannot write: {unfit}")))?;
        *last = Some((text.to_vec(), writing.clone()));
        Ok(writing)
    }
}

/// Without a record, as in the store of an earlier release that has no room for one, the own configuration counts.
pub(super) fn writing(
    own: Option<&Arc<Encryption>>,
    record: Option<&Record>,
) -> Result<Writing, Unfit> {
    let Some(record) = record else { return Ok(own.cloned()) };
    let keys = record.keys();
    let Some(own) = own else {
        return keys.into_values().flatten().next().map_or(Ok(None), |key| Err(Unfit::NoKeys(key)));
    };
    let with = own.writing(&keys).map_err(Unfit::MissingKey)?;
    let announcement = Announcement::of(Some(own), 0);
    if record.differences(&announcement).any(|prefix| record.scope(prefix).key.is_none()) {
        return Err(Unfit::Unencrypted);
    }
    Ok(Some(Arc::new(with)))
}
