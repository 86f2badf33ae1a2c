//! Fills a cache from a reflector.

use quorate_api_client::{Client, Reflected, Reflector, Selection};
use quorate_reconcile::Feeder;
use quorate_types::ObjectKey;
use std::sync::Arc;
use tokio::sync::watch;

/// Mirrors the selected objects into the cache. `listed` is notified after the first list and after every change.
pub(crate) async fn reflect(
    client: Client,
    feeder: Arc<Feeder>,
    selection: Selection,
    within: impl Fn(&ObjectKey) -> bool + Send,
    listed: watch::Sender<bool>,
) {
    let kind = selection.kind().clone();
    let mut reflector = Reflector::new(client, selection);
    loop {
        match reflector.next().await {
            Reflected::Listed(list) => {
                feeder.replace(&kind, &within, list.items);
            }
            Reflected::Put(object) => feeder.put(object),
            Reflected::Deleted(object) => feeder.remove(&kind, object.key()),
        }
        listed.send_replace(true);
    }
}
