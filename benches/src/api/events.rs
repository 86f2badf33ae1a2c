//! How soon the controllers of a control plane in this process receive an event, with a store on disk.

use crate::Outcome;
use crate::figure::{print, quantile};
use quorate::kinds::ConfigMap;
use quorate::reconcile::CacheChange;
use quorate::resources::{Kind, Object};
use quorate::seams::spawn;
use quorate::types::ObjectKey;
use std::time::Instant;

const EVENTS: usize = 2000;

/// From the acknowledgement of a write until a controller in the same process receives the event.
pub(crate) async fn delay() -> Outcome<()> {
    let dir = tempfile::tempdir()?;
    let cluster = crate::cluster::builder(&dir, 1, 0).start().await?;
    let (key, kind) = (ObjectKey::namespaced("default", "told"), ConfigMap::group_kind());
    let (told, mut heard) = tokio::sync::mpsc::unbounded_channel();
    let mut changes = cluster.cache().changes();
    let wanted = key.clone();
    let _listening = spawn(async move {
        while let Some(update) = changes.next().await {
            let of_it = |change: &CacheChange| change.kind == kind && change.key == wanted;
            if update.changes.iter().any(of_it) && told.send(Instant::now()).is_err() {
                return;
            }
        }
    });
    let mut object = cluster.objects().create(Object::new::<ConfigMap>(key)).await?;
    let (mut values, mut acknowledged) = (Vec::new(), Instant::now());
    for number in 0..EVENTS {
        let told = heard.recv().await.ok_or("the cache has ended")?;
        if number > 0 {
            let late = told.saturating_duration_since(acknowledged);
            values.push(late.as_secs_f64() * 1e6);
        }
        object.body.insert("data".to_owned(), serde_json::json!({ "n": number.to_string() }));
        object = cluster.objects().update(object).await?;
        acknowledged = Instant::now();
    }
    cluster.shutdown().await?;
    print("commit to a controller's event, p99", "us", [quantile(&values, 0.99)]);
    Ok(())
}
