//! Reports what is wrong with Ingresses, wherever they are served.

use crate::backends;
use crate::class::{CONTROLLER, missing_class};
use crate::config::Config;
use quorate_kinds::{Ingress, IngressClass, Namespace, Secret, Service};
use quorate_macros::async_impl;
use quorate_reconcile::{Context, Error, Next, Reconciler, Watch};
use quorate_resources::Kind;
use quorate_seams::sync::Mutex;
use quorate_types::{GroupKind, ObjectKey};
use std::sync::Arc;

/// A reconciler that writes events about missing classes, ignored annotations, unusable certificates and backends,
/// and rules that are not served. The proxies of nodes in processes of their own write none.
#[derive(Debug, Default)]
pub struct ProblemReporter {
    config: Arc<Mutex<Config>>,
}

#[async_impl]
impl Reconciler for ProblemReporter {
    fn name(&self) -> &'static str {
        "ingress"
    }

    fn watches(&self) -> Vec<Watch> {
        // All objects are about to be reported again.
        *self.config.lock() = Config::default();
        let watch = |kind: GroupKind| {
            let config = Arc::clone(&self.config);
            Watch::map(kind, move |snapshot, change| {
                Vec::from_iter(
                    config.lock().apply(snapshot, std::slice::from_ref(change)).ingresses,
                )
            })
        };
        let others = [IngressClass::group_kind(), Namespace::group_kind(), Secret::group_kind()];
        let others = others.map(|kind| watch(kind).only_with(Ingress::group_kind()));
        let config = Arc::clone(&self.config);
        let services = Watch::map(Service::group_kind(), move |_, change| {
            backends::affected(&config.lock(), change)
        });
        let services = services.only_with(Ingress::group_kind());
        others.into_iter().chain([services, watch(Ingress::group_kind())]).collect()
    }

    async fn reconcile(&self, cx: &Context, key: &ObjectKey) -> Result<Next, Error> {
        let Some(ingress) = cx.snapshot().object(&Ingress::group_kind(), key) else {
            return Ok(Next::Done);
        };
        let mut problems = self.config.lock().problems(key);
        problems.extend(backends::problems(&self.config.lock(), cx.snapshot(), key));
        if let Some(class) = missing_class(cx.snapshot(), &ingress) {
            let message = format!(
                "IngressClass {class:?} does not exist: name another class, or create it with the controller {CONTROLLER}"
            );
            problems.insert("NoIngressClass", message);
        }
        let events: Vec<_> = problems
            .into_iter()
            .filter_map(|(reason, message)| cx.warning(&ingress, reason, message))
            .collect();
        cx.commit(events).await?;
        Ok(Next::Done)
    }
}
