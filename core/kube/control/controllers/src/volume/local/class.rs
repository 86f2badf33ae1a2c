//! The storage class `local`, which every cluster has.
//!
//! Guarantees: the class exists; a class that users have changed is left alone. It becomes the
//! default class, unless there is another one when it is created.

use super::PROVISIONER_NAME;
use crate::admission::default_class::is_marked;
use crate::objects::{edit, namespaces};
use crate::volume::class::IS_DEFAULT;
use quorate_kinds::StorageClass;
use quorate_macros::async_impl;
use quorate_reconcile::{CacheChange, Context, Error, Next, Reconciler, Snapshot, Watch};
use quorate_resources::{Change, Kind, Object};
use quorate_types::ObjectKey;
use serde_json::json;

const NAME: &str = "local";

/// Creates the class.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct LocalClass;

#[async_impl]
impl Reconciler for LocalClass {
    fn name(&self) -> &'static str {
        "storageclass"
    }

    fn watches(&self) -> Vec<Watch> {
        // Every control plane has namespaces, so this runs at its start. A deleted class is created
        // again.
        let this = |_: &Snapshot, _: &CacheChange| vec![ObjectKey::cluster(NAME)];
        vec![Watch::map(namespaces::kind(), this), Watch::map(StorageClass::group_kind(), this)]
    }

    async fn reconcile(&self, cx: &Context, key: &ObjectKey) -> Result<Next, Error> {
        let kind = StorageClass::group_kind();
        if cx.snapshot().object(&kind, key).is_none() {
            let another = cx.snapshot().objects(&kind).any(|class| is_marked(&class, IS_DEFAULT));
            cx.commit(vec![Change::Create(class(key.clone(), !another))]).await?;
        }
        Ok(Next::Done)
    }
}

fn class(key: ObjectKey, by_default: bool) -> Object {
    let mut class = Object::new::<StorageClass>(key);
    class.metadata.annotations.insert(IS_DEFAULT.to_owned(), by_default.to_string());
    class.body = edit::fields(json!({
        "provisioner": PROVISIONER_NAME,
        "reclaimPolicy": "Delete",
        "volumeBindingMode": "WaitForFirstConsumer",
        "allowVolumeExpansion": true,
    }));
    class
}
