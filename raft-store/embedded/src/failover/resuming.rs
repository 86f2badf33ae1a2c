//! A watch that goes on at another member when its own is lost.
//!
//! Invariant: only whole revisions are taken from a member, so none is skipped, repeated or torn.

use super::{FailoverStore, RETRY_INTERVAL};
use futures::future::{BoxFuture, OptionFuture};
use futures::{StreamExt, TryStreamExt, stream};
use quorate_store::{
    Error, ProgressRequester, SharedStore, Status, Store, WatchBatch, WatchRequest, WatchStream,
};
use quorate_types::Revision;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch::Receiver;

/// While other keys change, a quiet watch asks for its position this often, so that it does not have to resume from a
/// revision that has been compacted.
const POSITION_INTERVAL: Duration = Duration::from_secs(10);

pub(super) async fn watch(
    store: Arc<FailoverStore>,
    mut request: WatchRequest,
) -> Result<WatchStream, Error> {
    let fragment = std::mem::take(&mut request.fragment);
    let progress = ProgressRequester::new();
    let progress_requests =
        request.progress_requester.replace(progress.clone()).map(|caller| caller.listen());
    let status = store.status_watch();
    let generation = store.members.lock().generation;
    let (request, batches) = open(&store, &request).await?;
    let tick = store.seams.clock.tick(POSITION_INTERVAL);
    let watch = Resuming {
        store,
        status,
        generation,
        request,
        batches,
        progress,
        progress_requests,
        owed: None,
        tick,
    };
    let fragments = stream::try_unfold(watch, move |mut watch| async move {
        let fragments = watch.next().await?.fragments(fragment);
        Ok::<_, Error>(Some((stream::iter(fragments).map(Ok), watch)))
    });
    Ok(fragments.try_flatten().boxed())
}

/// Opens a watch, and returns the request with the revision at which it begins.
async fn open(
    store: &FailoverStore,
    request: &WatchRequest,
) -> Result<(WatchRequest, WatchStream), Error> {
    let attempt = |id, member: SharedStore| async move {
        store.check_open()?;
        let mut request = request.clone();
        if request.from == Revision::NONE {
            let current = member.status().revision;
            if current == Revision::NONE {
                return Err(Error::unavailable("no voter has answered yet"));
            }
            request.from = current.max(store.members.lock().revision_at_removal).next();
        }
        let batches = member.watch(request.clone()).await?;
        Ok((request, batches.take_until(store.cut_off(id)).boxed()))
    };
    store.read(attempt).await
}

struct Resuming {
    store: Arc<FailoverStore>,
    /// Also changes when the store is closed, or its history is replaced.
    status: Receiver<Status>,
    generation: u64,
    /// It begins at the first revision that has not been delivered.
    request: WatchRequest,
    batches: WatchStream,
    /// Requests reports from the member.
    progress: ProgressRequester,
    /// The caller's requests for reports.
    progress_requests: Option<Receiver<u64>>,
    /// The revision that a report must reach to answer the caller's request.
    owed: Option<Revision>,
    tick: BoxFuture<'static, ()>,
}

impl Resuming {
    async fn next(&mut self) -> Result<WatchBatch, Error> {
        loop {
            let requested =
                OptionFuture::from(self.progress_requests.as_mut().map(Receiver::changed));
            tokio::select! {
                biased;
                Ok(()) = self.status.changed() => self.check_store()?,
                Some(Ok(())) = requested => {
                    self.owed = Some(self.store.status().revision);
                    self.progress.request();
                }
                batch = self.batches.next() => match batch {
                    Some(Ok(batch)) => {
                        if self.advance(&batch) {
                            return Ok(batch);
                        }
                    }
                    Some(Err(error)) if !is_interruption(&error) => return Err(error),
                    _ => self.resume().await?,
                },
                () = &mut self.tick => {
                    self.tick = self.store.seams.clock.tick(POSITION_INTERVAL);
                    if self.owed.is_some() || self.store.status().revision >= self.request.from {
                        self.progress.request();
                    }
                }
            }
        }
    }

    /// Moves past a batch, and returns whether the caller wants it.
    fn advance(&mut self, batch: &WatchBatch) -> bool {
        let is_new = batch.revision >= self.request.from;
        if is_new {
            self.request.from = batch.revision.next();
        }
        if !batch.events.is_empty() || self.owed.take_if(|owed| *owed <= batch.revision).is_some() {
            return true;
        }
        if self.owed.is_some() {
            // The report was on its way before the caller asked, or its member lags.
            self.tick = self.store.seams.clock.sleep(RETRY_INTERVAL);
        }
        is_new && self.request.progress
    }

    async fn resume(&mut self) -> Result<(), Error> {
        self.batches = loop {
            self.store.seams.clock.sleep(RETRY_INTERVAL).await;
            let opened = open(&self.store, &self.request).await;
            self.check_store()?;
            match opened {
                Ok((_, batches)) => break batches,
                Err(error) if is_interruption(&error) => {}
                Err(error) => return Err(error),
            }
        };
        if self.owed.is_some() {
            self.progress.request();
        }
        Ok(())
    }

    fn check_store(&self) -> Result<(), Error> {
        self.store.check_open()?;
        if self.store.members.lock().generation == self.generation {
            return Ok(());
        }
        Err(Error::Compacted {
            requested: self.request.from,
            compacted: self.store.status().revision,
        })
    }
}

/// Whether an error concerns one member only.
fn is_interruption(error: &Error) -> bool {
    error.is_transient() || matches!(error, Error::Fatal { .. })
}
