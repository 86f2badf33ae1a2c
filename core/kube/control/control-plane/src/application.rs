//! The reconcilers of an application.

use quorate_macros::async_impl;
use quorate_reconcile::{Context, Error, Next, Reconciler, Triggers, Watch};
use quorate_types::{GroupKind, ObjectKey};
use std::any::Any;
use std::sync::Arc;
use std::time::Duration;

/// The same reconciler, whose contexts have this extension, and whose calls may block.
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

#[async_impl]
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

    fn max_concurrent_reconciles(&self) -> Option<usize> {
        self.reconciler.max_concurrent_reconciles()
    }

    fn reconcile_timeout(&self) -> Option<Duration> {
        self.reconciler.reconcile_timeout()
    }

    fn may_block(&self) -> bool {
        true
    }

    fn reconcile_on(&self, cx: &Context) -> Result<Triggers, Error> {
        self.reconciler.reconcile_on(&cx.clone().with_extension(Arc::clone(&self.extension)))
    }
}
