//! Resource quotas of namespaces.
//!
//! Guarantees: a new object is counted in the transaction that creates it, so that a quota is never
//! exceeded, however many objects are created at once; deleted objects are subtracted soon after.
//! Admission only adds. The reconciler counts all objects at one revision, and its write is
//! rejected if something was added since. Each reconcile evaluates only the objects that have
//! changed, or all of them if the quota itself has changed.

mod count;
mod scope;
mod usage;

use crate::admission::local_read;
use crate::objects::amounts::{Amounts, add, read};
use crate::objects::{edit, namespaces, pods};
use crate::workload::cache::WorkloadCache;
use count::Bounds;
use quorate_kinds::ResourceQuota;
use quorate_macros::async_impl;
use quorate_reconcile::{CacheChange, Context, Error, Next, Reconciler, Snapshot, Watch};
use quorate_resources::pod::{is_resized, view};
use quorate_resources::{
    Admission, AdmissionRule, Admitted, Change, Claims, Kind, Object, Objects, Operation, Registry,
    Selector,
};
use quorate_types::{ObjectKey, Quantity};
use scope::has_deadline;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};
use usage::QuotaUsage;

/// The admission plugin for quotas: counts new objects, and rejects those that exceed a quota.
#[derive(Clone, Copy, Debug)]
pub struct Quotas;

#[async_impl]
impl Admission for Quotas {
    fn name(&self) -> &'static str {
        "ResourceQuota"
    }

    fn admission_rules(&self) -> Option<Vec<AdmissionRule<'static>>> {
        Some(vec![AdmissionRule::Transaction])
    }

    async fn admit(
        &self,
        _objects: &Objects,
        _operation: Operation,
        _object: &mut Object,
        _old: Option<&Object>,
    ) -> Result<Claims, quorate_resources::Error> {
        Ok(Claims::default())
    }

    async fn admit_all(
        &self,
        objects: &Objects,
        changes: &[Admitted<'_>],
    ) -> Result<Vec<Change>, quorate_resources::Error> {
        let mut all: BTreeMap<&str, Vec<&Admitted<'_>>> = BTreeMap::new();
        for change in changes.iter().filter(|change| may_add(change)) {
            if let Some(namespace) = change.object.metadata.namespace.as_deref() {
                all.entry(namespace).or_default().push(change);
            }
        }
        let mut writes = Vec::new();
        for (namespace, changes) in all {
            let kind = ResourceQuota::group_kind();
            if local_read::list(objects, kind.clone(), Some(namespace)).await?.is_empty() {
                continue;
            }
            let quotas = objects.list(&kind, Some(namespace), &Selector::everything()).await?;
            for quota in quotas.items.into_iter().map(Arc::new) {
                writes.extend(charge(objects.registry(), &quota, &changes)?);
            }
        }
        Ok(writes)
    }
}

/// Whether a change can increase the usage. Of all updates, only those of claims and services can,
/// resizing a pod, and giving it a deadline, which moves it to another scope.
fn may_add(change: &Admitted<'_>) -> bool {
    match change.operation {
        Operation::Create => true,
        Operation::Update => match change.object.kind.as_str() {
            "Pod" => change.old.is_some_and(|old| {
                is_resized(old, change.object) || has_deadline(old) != has_deadline(change.object)
            }),
            kind => matches!(kind, "PersistentVolumeClaim" | "Service"),
        },
        _ => false,
    }
}

/// The write that adds changes to a quota's usage; `None` if they do not affect it.
fn charge(
    registry: &Registry,
    quota: &Arc<Object>,
    changes: &[&Admitted<'_>],
) -> Result<Option<Change>, quorate_resources::Error> {
    let bounds = Bounds::of(quota);
    let mut added = Amounts::new();
    for change in changes {
        let more = more(registry, &bounds, quota, change)?;
        add(&mut added, &more);
        check(quota, &bounds, &added, &more, change.object)?;
    }
    if added.is_empty() {
        return Ok(None);
    }
    let mut used = read(quota.pointer("/status/used"));
    add(&mut used, &added);
    let mut status = quota.body.get("status").cloned().unwrap_or_else(|| json!({}));
    status["used"] = texts(&used);
    Ok(edit::status(quota, status))
}

/// The usage that a change adds.
fn more(
    registry: &Registry,
    bounds: &Bounds,
    quota: &Object,
    change: &Admitted<'_>,
) -> Result<Amounts, quorate_resources::Error> {
    let object = change.object;
    let Some(info) = registry.kind(&object.group_kind()) else { return Ok(Amounts::new()) };
    if !bounds.concerns(info) {
        return Ok(Amounts::new());
    }
    let unspecified = bounds.unspecified(info, object);
    if change.old.is_none() && !unspecified.is_empty() {
        let name = &quota.metadata.name;
        let reason = format!("failed quota: {name}: must specify {}", unspecified.join(","));
        return Err(quorate_resources::Error::denied(object, reason));
    }
    let before = change.old.map(|old| bounds.usage(info, old)).unwrap_or_default();
    let mut more = bounds.usage(info, object);
    for (name, amount) in &mut more {
        *amount = amount.minus(before.get(name).copied().unwrap_or(Quantity::ZERO));
    }
    more.retain(|_, amount| *amount > Quantity::ZERO);
    Ok(more)
}

/// Checks that an object still fits. Only the resources that it uses are checked.
fn check(
    quota: &Object,
    bounds: &Bounds,
    added: &Amounts,
    more: &Amounts,
    object: &Object,
) -> Result<(), quorate_resources::Error> {
    let used = read(quota.pointer("/status/used"));
    let name = &quota.metadata.name;
    let unknown: Vec<&str> =
        more.keys().filter(|name| !used.contains_key(*name)).map(String::as_str).collect();
    if !unknown.is_empty() {
        let reason = format!("status unknown for quota: {name}, resources: {}", unknown.join(","));
        return Err(quorate_resources::Error::denied(object, reason));
    }
    let amount = |all: &Amounts, name: &str| all.get(name).copied().unwrap_or(Quantity::ZERO);
    let exceeded: Vec<&String> = more
        .keys()
        .filter(|name| amount(&used, name).plus(amount(added, name)) > amount(&bounds.hard, name))
        .collect();
    if exceeded.is_empty() {
        return Ok(());
    }
    // This includes earlier changes of the same transaction.
    let taken =
        |name: &str| amount(&used, name).plus(amount(added, name)).minus(amount(more, name));
    let list = |of: &dyn Fn(&str) -> Quantity| {
        let texts: Vec<String> =
            exceeded.iter().map(|name| format!("{name}={}", of(name.as_str()))).collect();
        texts.join(",")
    };
    let reason = format!(
        "exceeded quota: {name}, requested: {}, used: {}, limited: {}",
        list(&|name| amount(more, name)),
        list(&taken),
        list(&|name| amount(&bounds.hard, name)),
    );
    Err(quorate_resources::Error::denied(object, reason))
}

fn texts(amounts: &Amounts) -> Value {
    amounts.iter().map(|(name, amount)| (name.clone(), json!(amount.to_string()))).collect()
}

/// The controller that recalculates the usage.
#[derive(Debug, Default)]
pub(crate) struct Usage {
    objects: WorkloadCache<QuotaUsage>,
    /// The revision up to which all changes have been reported to it.
    reported: Arc<AtomicI64>,
}

#[async_impl]
impl Reconciler for Usage {
    fn name(&self) -> &'static str {
        "resourcequota"
    }

    fn watches(&self) -> Vec<Watch> {
        let (outdated, reported) = (self.objects.restart(), Arc::clone(&self.reported));
        let of_object = move |snapshot: &Snapshot, change: &CacheChange| {
            reported.store(snapshot.revision().0, Ordering::Relaxed);
            let quotas = concerned(snapshot, change);
            if !quotas.is_empty() {
                outdated.add(&quotas, [&usage::id(&change.kind, &change.key.name)]);
            }
            quotas
        };
        let kind = ResourceQuota::group_kind();
        let has_quota = move |snapshot: &Snapshot, change: &CacheChange| {
            let namespace = change.key.namespace.as_ref().filter(|_| snapshot.has_any(&kind));
            namespace.is_some_and(|name| snapshot.keys_in(&kind, name).next().is_some())
        };
        vec![Watch::own(ResourceQuota::group_kind()), Watch::any(of_object).only_if(has_quota)]
    }

    async fn reconcile(&self, cx: &Context, key: &ObjectKey) -> Result<Next, Error> {
        let snapshot = cx.snapshot();
        let Some(quota) = snapshot.object(&ResourceQuota::group_kind(), key) else {
            self.objects.take(key);
            return Ok(Next::Done);
        };
        let bounds = Bounds::of(&quota);
        let (known, changed) = self.objects.take(key);
        let mut usage = known.unwrap_or_default();
        usage.refresh(cx, &quota, &bounds, changed);
        let used = usage.used(&bounds);
        self.objects.keep(key, usage, []);
        let version = quota.metadata.resource_version.unwrap_or_default();
        if version.0 > self.reported.load(Ordering::Relaxed) {
            // Admission may have added objects that are not reported yet. The quota is not either,
            // and its change triggers the next call.
            return Ok(Next::Done);
        }
        let status = json!({ "hard": texts(&bounds.hard), "used": texts(&used) });
        cx.commit(edit::status(&quota, status).into_iter().collect()).await?;
        Ok(Next::Done)
    }
}

/// The quotas in the namespace of an object that was created, deleted or has ended. Other changes
/// are counted by admission.
fn concerned(snapshot: &Snapshot, change: &CacheChange) -> Vec<ObjectKey> {
    let kind = ResourceQuota::group_kind();
    let Some(namespace) = change.key.namespace.as_deref() else { return Vec::new() };
    let quotas: Vec<ObjectKey> = snapshot.keys_in(&kind, namespace).cloned().collect();
    // For other kinds only the number of objects counts, so that heartbeats have no effect.
    let has_size = ["Pod", "PersistentVolumeClaim", "Service"].contains(&&*change.kind.kind);
    let counts = |object: Option<&Arc<Object>>| {
        object.map(|object| {
            // Claims have their phase at the same place as pods.
            let phase = view::status(object).phase().map(str::to_owned);
            (phase, pods::is_stranded(object))
        })
    };
    let [old, new] = [&change.old, &change.new].map(|it| it.as_ref().map(|it| it.body.get("spec")));
    let is_resized = || {
        let [before, after] =
            [&change.old, &change.new].map(|it| it.as_deref().map(count::not_yet_lowered));
        old != new || before != after
    };
    let is_as_before = || {
        counts(change.old.as_ref()) == counts(change.new.as_ref()) && !(has_size && is_resized())
    };
    if quotas.is_empty() || is_as_before() {
        return Vec::new();
    }
    if namespaces::is_terminating(snapshot, namespace) { Vec::new() } else { quotas }
}

#[cfg(test)]
mod tests;
