//! The service account controller: creates the account `default` in every namespace.
//!
//! Guarantees: every namespace that is not terminating has the account. If it is deleted, another
//! one is created, and tokens of the deleted one are invalid.

mod admission;

pub(crate) use admission::ServiceAccountAdmission;

use crate::objects::namespaces;
use quorate_kinds::ServiceAccount;
use quorate_macros::async_impl;
use quorate_reconcile::{Context, Error, Next, Reconciler, Snapshot, Watch};
use quorate_resources::{Error as ObjectError, Kind, Object};
use quorate_types::ObjectKey;

pub(crate) const NAME: &str = "default";

/// The controller.
#[derive(Debug, Default)]
pub(crate) struct ServiceAccounts;

#[async_impl]
impl Reconciler for ServiceAccounts {
    fn name(&self) -> &'static str {
        "serviceaccount"
    }

    fn watches(&self) -> Vec<Watch> {
        let own = Watch::map(ServiceAccount::group_kind(), |_, change| {
            let gone = change.new.is_none() && change.key.name == NAME;
            let namespace = change.key.namespace.as_deref().filter(|_| gone);
            namespace.map(ObjectKey::cluster).into_iter().collect()
        });
        vec![Watch::own(namespaces::kind()), own]
    }

    async fn reconcile(&self, cx: &Context, key: &ObjectKey) -> Result<Next, Error> {
        let Some(account) = missing(cx.snapshot(), &key.name) else { return Ok(Next::Done) };
        match cx.objects().create(account).await {
            Ok(_)
            | Err(
                ObjectError::AlreadyExists { .. }
                | ObjectError::NamespaceMissing { .. }
                | ObjectError::NamespaceTerminating { .. },
            ) => Ok(Next::Done),
            Err(error) => Err(error.into()),
        }
    }
}

/// The account, if the namespace should have it and does not.
fn missing(snapshot: &Snapshot, namespace: &str) -> Option<Object> {
    let standing = snapshot.object(&namespaces::kind(), &ObjectKey::cluster(namespace))?;
    let key = ObjectKey::namespaced(namespace, NAME);
    let there = snapshot.object(&ServiceAccount::group_kind(), &key).is_some();
    (!standing.metadata.is_deleting() && !there).then(|| Object::new::<ServiceAccount>(key))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{World, find};
    use std::sync::Arc;

    fn uid(snapshot: &Snapshot) -> Option<quorate_types::Uid> {
        find(snapshot, "/ServiceAccount", NAME)?.metadata.uid.clone()
    }

    #[tokio::test]
    async fn every_active_namespace_has_a_default_service_account() {
        let world = World::new().await;
        let _running =
            world.start(vec![Arc::new(ServiceAccounts), Arc::new(crate::namespace::Namespaces)]);
        let first = world.until("the account is there", uid).await;
        world.delete("/ServiceAccount", Some("shop"), NAME).await;
        world.until("another one is there", |s| uid(s).filter(|own| *own != first)).await;
        world.delete("/Namespace", None, "shop").await;
        world.gone("/Namespace", "shop").await;
        assert_eq!(uid(&world.settled().await), None);
    }
}
