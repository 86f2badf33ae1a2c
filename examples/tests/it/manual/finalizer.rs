//! A finalizer in a running cluster, as in `writing-a-reconciler.md`.

use quorate::kinds::ConfigMap;
use quorate::prelude::*;
use quorate::reconcile::Error;
use quorate::resources::{Change, DeleteOptions, Deleted};
use std::sync::Arc;

const FINALIZER: &str = "example.dev/dns-record";

/// Call it in `reconcile` before the check for deletion, with `&site.object`.
async fn finalize(cx: &Context, object: &Arc<Object>) -> Result<(), Error> {
    let mut next = Object::clone(object);
    let finalizers = &mut next.metadata.finalizers;
    let has_finalizer = finalizers.iter().any(|name| name == FINALIZER);
    match (object.metadata.is_deleting(), has_finalizer) {
        (false, false) => finalizers.push(FINALIZER.to_owned()),
        (true, true) => {
            // Delete the DNS record here. If that fails, return the error: the object stays.
            finalizers.retain(|name| name != FINALIZER);
        }
        _ => return Ok(()),
    }
    cx.commit(vec![Change::Update { object: next, old: Some(Arc::clone(object)) }]).await?;
    Ok(())
}

#[derive(Debug)]
struct Sites;

#[async_trait]
impl Reconciler for Sites {
    fn name(&self) -> &'static str {
        "site"
    }

    fn watches(&self) -> Vec<Watch> {
        vec![Watch::own(ConfigMap::group_kind())]
    }

    async fn reconcile(&self, cx: &Context, key: &ObjectKey) -> Result<Next, Error> {
        if let Some(site) = cx.snapshot().get::<ConfigMap>(key) {
            finalize(cx, &site.object).await?;
        }
        Ok(Next::Done)
    }
}

#[tokio::test]
async fn an_object_stays_until_its_finalizer_is_gone() {
    let cluster = Cluster::builder().bare().reconciler(Sites).start().await.unwrap();
    let manifest = "{apiVersion: v1, kind: ConfigMap, metadata: {name: shop}}";
    cluster.load("shop.yaml", manifest).await.unwrap();
    let shop = ObjectKey::namespaced("default", "shop");
    let held = cluster.until(super::LIMIT, |objects| {
        let site = objects.get::<ConfigMap>(&shop)?;
        site.metadata().finalizers.iter().any(|name| name == FINALIZER).then_some(())
    });
    held.await.expect("it gets the finalizer");
    let kind = ConfigMap::group_kind();
    let deleted = cluster.objects().delete(&kind, &shop, DeleteOptions::default()).await.unwrap();
    assert!(matches!(deleted, Deleted::Terminating(_)), "{deleted:?}");
    let gone =
        cluster.until(super::LIMIT, |objects| objects.object(&kind, &shop).is_none().then_some(()));
    gone.await.expect("the reconciler lets it go");
    cluster.shutdown().await.unwrap();
}
