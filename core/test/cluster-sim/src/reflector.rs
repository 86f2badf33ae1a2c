//! Fills an agent's cache as a node in a process of its own does: each kind is listed and then watched by itself, so
//! one kind may lag far behind another.

use crate::client::Client;
use futures::StreamExt;
use quorate_agent::ControlPlane;
use quorate_reconcile::Feeder;
use quorate_resources::{Error, Object, Objects, decode_stored};
use quorate_seams::timeout;
use quorate_store::{Error as StoreError, EventKind, WatchBatch, WatchRequest};
use quorate_types::{GroupKind, Revision};
use std::sync::Arc;
use std::time::Duration;

/// How long a server waits for a change before it responds without one.
const POLL: Duration = Duration::from_secs(4);
/// The wait after a failed request.
const RETRY: Duration = Duration::from_millis(500);

/// Mirrors the selected objects of one kind into a cache.
pub(crate) struct Reflector {
    pub(crate) client: Client,
    pub(crate) feeder: Arc<Feeder>,
    pub(crate) kind: GroupKind,
    pub(crate) selects: Box<dyn Fn(&Object) -> bool + Send + Sync>,
}

impl Reflector {
    pub(crate) async fn run(self) {
        let mut seen = None;
        loop {
            self.client.wait_while_stalled().await;
            let step = match seen {
                None => self.list().await,
                Some(revision) => self.watch(revision).await,
            };
            match step {
                Ok(revision) => seen = Some(revision),
                Err(Error::Store(StoreError::Compacted { .. })) => seen = None,
                Err(_) => self.client.seams().clock.sleep(RETRY).await,
            }
        }
    }

    async fn list(&self) -> Result<Revision, Error> {
        let mut list = self.client.list(&self.kind).await?;
        list.items.retain(|object| (self.selects)(object));
        self.feeder.replace(&self.kind, |_| true, list.items);
        Ok(list.revision)
    }

    async fn watch(&self, seen: Revision) -> Result<Revision, Error> {
        let kind = self.kind.clone();
        let batch = self.client.call(move |objects| next_batch(objects, kind, seen)).await?;
        let registry = Arc::clone(self.feeder.snapshot().registry());
        for event in batch.events.iter() {
            if event.kind == EventKind::Put {
                let object = decode_stored(&event.kv)?;
                if (self.selects)(&object) {
                    self.feeder.put(object);
                }
            } else if let Some((kind, key)) = registry.parse_storage_key(&event.kv.key) {
                self.feeder.remove(&kind, key);
            }
        }
        Ok(batch.revision)
    }
}

/// The server's side: the next changes after a revision, or how far there are none.
async fn next_batch(
    objects: Objects,
    kind: GroupKind,
    mut seen: Revision,
) -> Result<WatchBatch, Error> {
    let request = WatchRequest::new(objects.key_range(&kind, None)?).from(seen.next());
    let mut batches = objects.store().watch(request.with_progress()).await?;
    let changes = async {
        while let Some(batch) = batches.next().await {
            match batch {
                Ok(batch) if batch.events.is_empty() => seen = seen.max(batch.revision),
                other => return other,
            }
        }
        Err(StoreError::unavailable("the watch has ended"))
    };
    let batch = timeout(&*objects.seams().clock, POLL, changes).await;
    match (batch, objects.store().status().leader) {
        (Some(batch), _) => Ok(batch?),
        (None, Some(_)) => Ok(WatchBatch::progress(seen)),
        (None, None) => Err(StoreError::unavailable("there is no leader").into()),
    }
}
