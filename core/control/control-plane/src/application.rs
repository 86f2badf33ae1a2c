//! The reconcilers of an application.

use async_trait::async_trait;
use quorate_reconcile::{Context, Error, Next, Reconciler, Watch};
use quorate_types::{GroupKind, ObjectKey};
use std::any::Any;
use std::sync::Arc;

/// The same reconciler, whose contexts have this extension.
pub fn with_extension(
    reconciler: Arc<dyn Reconciler>,
    extension: Arc<dyn Any + Send + Sync>,
) -> Arc<dyn Reconciler> {
    Arc::new(Extended { reconciler, extension })
}

/// The first reconciler that watches a kind which is not known, and that kind. It would never be called for it.
pub fn unknown_watch(
    reconcilers: &[Arc<dyn Reconciler>],
    is_known: impl Fn(&GroupKind) -> bool,
) -> Option<(&'static str, GroupKind)> {
    reconcilers.iter().find_map(|reconciler| {
        let watches = reconciler.watches();
        let unknown = watches.iter().filter_map(Watch::kind).find(|kind| !is_known(kind))?;
        Some((reconciler.name(), unknown.clone()))
    })
}

struct Extended {
    reconciler: Arc<dyn Reconciler>,
    extension: Arc<dyn Any + Send + Sync>,
}

#[async_trait]
impl Reconciler for Extended {
    fn name(&self) -> &'static str {
        self.reconciler.name()
    }

    fn watches(&self) -> Vec<Watch> {
        self.reconciler.watches()
    }

    async fn reconcile(&self, cx: &Context, key: &ObjectKey) -> Result<Next, Error> {
        let cx = cx.clone().with_extension(Arc::clone(&self.extension));
        self.reconciler.reconcile(&cx, key).await
    }
}
