//! Follows the objects of a selection, whichever servers and connections fail.

use crate::{Client, Selection, Watch, WatchEvent};
use quorate_resources::{Error, Object, ObjectList};
use quorate_seams::Backoff;
use quorate_types::Revision;
use std::time::Duration;

/// The shortest and the longest wait before a retry.
const RETRY: Backoff = Backoff { base: Duration::from_millis(20), limit: Duration::from_secs(2) };

/// What a reflector reports.
#[derive(Clone, Debug, PartialEq)]
pub enum Reflected {
    /// All selected objects: at the start, and again if history was lost. Objects that are missing
    /// here are gone.
    Listed(ObjectList),
    /// An object was created or changed; this is its present state.
    Put(Object),
    /// An object was deleted, or is no longer selected.
    Deleted(Object),
}

/// Follows a selection: lists it once, then watches it. After the loss of a server or connection it
/// continues from the same revision on another one; after the loss of history it lists the objects again.
#[derive(Debug)]
pub struct Reflector {
    client: Client,
    selection: Selection,
    /// Everything up to this revision has been reported.
    last_synced: Option<Revision>,
    watch: Option<Watch>,
    wait: Duration,
}

impl Reflector {
    /// A reflector that sends its first request in [`Reflector::next`].
    #[must_use]
    pub fn new(client: Client, selection: Selection) -> Self {
        Self { client, selection, last_synced: None, watch: None, wait: RETRY.base }
    }

    /// Waits for the next change, however long it takes. Dropping the future loses nothing.
    #[quorate_macros::boxed]
    pub async fn next(&mut self) -> Reflected {
        loop {
            match self.step().await {
                Ok(Some(news)) => {
                    self.wait = RETRY.base;
                    return news;
                }
                Ok(None) if self.watch.is_some() => self.wait = RETRY.base,
                // A server may end every watch at once, for example because it has no leader.
                Ok(None) => self.back_off().await,
                Err(Error::Store(quorate_store::Error::Compacted { .. })) => {
                    tracing::debug!(selection = ?self.selection, "history compacted, relisting");
                    (self.last_synced, self.watch) = (None, None);
                }
                Err(error) => {
                    tracing::debug!(%error, selection = ?self.selection, "watch failed, retrying");
                    self.watch = None;
                    self.back_off().await;
                }
            }
        }
    }

    async fn back_off(&mut self) {
        self.client.channel().clock().sleep(self.wait).await;
        self.wait = RETRY.after(self.wait);
    }

    async fn step(&mut self) -> Result<Option<Reflected>, Error> {
        let Some(last_synced) = self.last_synced else {
            let list = self.client.list(&self.selection).await?;
            self.last_synced = Some(list.revision);
            return Ok(Some(Reflected::Listed(list)));
        };
        let watch = match &mut self.watch {
            Some(watch) => watch,
            None => self.watch.insert(self.client.watch(&self.selection, last_synced).await?),
        };
        let Some(event) = watch.next().await? else {
            self.watch = None;
            return Ok(None);
        };
        self.last_synced = event.revision().max(self.last_synced);
        Ok(match event {
            WatchEvent::Put(object) => Some(Reflected::Put(object)),
            WatchEvent::Deleted(object) => Some(Reflected::Deleted(object)),
            WatchEvent::Bookmark(_) => None,
        })
    }
}
