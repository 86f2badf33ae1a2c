//! The configured webhooks and policies, read again only when they have changed.

use super::hook::Hook;
use super::policy::Policy;
use crate::served::storage::{RangeVersion, RangeVersionCache};
use quorate_kinds::{
    MutatingWebhookConfiguration, ValidatingAdmissionPolicy, ValidatingAdmissionPolicyBinding,
    ValidatingWebhookConfiguration,
};
use quorate_resources::{Error, Kind, Object, Objects, PageRequest};
use quorate_seams::sync::RwLock;
use quorate_store::{Consistency, KeyRange};
use serde_json::Value;
use std::sync::{Arc, OnceLock};

/// All webhooks and policies, in the order in which they are called.
#[derive(Debug, Default)]
pub(super) struct Hooks {
    pub(super) mutating: Vec<Hook>,
    pub(super) validating: Vec<Hook>,
    pub(super) policies: Vec<Policy>,
}

impl Hooks {
    pub(super) fn is_empty(&self) -> bool {
        self.mutating.is_empty() && self.validating.is_empty() && self.policies.is_empty()
    }
}

/// The configuration that was read last.
#[derive(Debug, Default)]
pub(super) struct Configured {
    version_cache: OnceLock<RangeVersionCache>,
    latest: RwLock<(RangeVersion, Arc<Hooks>)>,
}

impl Configured {
    /// The current configuration.
    pub(super) async fn now(&self, objects: &Objects) -> Result<Arc<Hooks>, Error> {
        let kind = MutatingWebhookConfiguration::group_kind();
        let Some(info) = objects.registry().kind(&kind) else { return Ok(Arc::default()) };
        let version_cache = self.version_cache.get_or_init(|| {
            let prefix = info.storage_prefix();
            // All kinds of the group configure admission.
            let group = prefix.trim_end_matches('/').trim_end_matches(info.plural.as_str());
            RangeVersionCache::new(KeyRange::prefix(group.to_owned()))
        });
        let version = version_cache.now(objects.store()).await?;
        let (known, hooks) = self.latest.read().clone();
        if known == version {
            return Ok(hooks);
        }
        let hooks = Arc::new(Box::pin(read(objects)).await?);
        *self.latest.write() = (version, Arc::clone(&hooks));
        Ok(hooks)
    }
}

async fn read(objects: &Objects) -> Result<Hooks, Error> {
    let policies = all::<ValidatingAdmissionPolicy>(objects).await?;
    let bindings = all::<ValidatingAdmissionPolicyBinding>(objects).await?;
    Ok(Hooks {
        mutating: hooks(&all::<MutatingWebhookConfiguration>(objects).await?),
        validating: hooks(&all::<ValidatingWebhookConfiguration>(objects).await?),
        policies: policies.iter().filter_map(|policy| Policy::read(policy, &bindings)).collect(),
    })
}

async fn all<K: Kind>(objects: &Objects) -> Result<Vec<Object>, Error> {
    let mut request = PageRequest::new(K::group_kind(), None);
    request.consistency = Consistency::Serializable;
    Ok(objects.page(request).await?.items)
}

fn hooks(configurations: &[Object]) -> Vec<Hook> {
    let hooks = configurations.iter().flat_map(|configuration| {
        let hooks = configuration.body.get("webhooks").and_then(Value::as_array);
        hooks.into_iter().flatten().map(move |hook| (&configuration.metadata.name, hook))
    });
    hooks
        .filter_map(|(configuration, hook)| {
            let read = Hook::read(hook);
            read.inspect_err(|reason| {
                let reason = reason.message();
                tracing::warn!(configuration, reason, "ignoring an invalid admission webhook");
            })
            .ok()
        })
        .collect()
}
