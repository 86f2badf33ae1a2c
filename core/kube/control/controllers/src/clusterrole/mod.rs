//! The ClusterRole aggregation controller.
//!
//! Guarantees: a role with an `aggregationRule` has the rules of all roles that its selectors
//! match, without duplicates, sorted by the role's name. They are written for display only:
//! authorization evaluates the selectors itself.

mod desired;

use quorate_kinds::{ClusterRole, label_selector};
use quorate_macros::async_impl;
use quorate_reconcile::{CacheChange, Context, Error, Next, Reconciler, Snapshot, Watch};
use quorate_resources::{Kind, Typed};
use quorate_seams::sync::Mutex;
use quorate_types::{ObjectKey, Selector};
use serde_json::json;
use std::collections::{BTreeMap, BTreeSet};

/// The controller.
#[derive(Debug, Default)]
pub(crate) struct ClusterRoles;

#[async_impl]
impl Reconciler for ClusterRoles {
    fn name(&self) -> &'static str {
        "clusterrole"
    }

    fn watches(&self) -> Vec<Watch> {
        let aggregating = Mutex::new(Aggregating::new());
        vec![Watch::map(ClusterRole::group_kind(), move |_, change| {
            concerned(&mut aggregating.lock(), change)
        })]
    }

    async fn reconcile(&self, cx: &Context, key: &ObjectKey) -> Result<Next, Error> {
        let Some(role) = cx.snapshot().get::<ClusterRole>(key) else { return Ok(Next::Done) };
        let others = candidates(cx.snapshot(), &role);
        let others = others.iter().map(|role| &**role);
        let Some(rules) = desired::rules(&role, others)? else { return Ok(Next::Done) };
        let mut new = (*role.object).clone();
        new.body.insert("rules".to_owned(), json!(rules));
        cx.commit(crate::objects::edit::update(&role.object, new).into_iter().collect()).await?;
        Ok(Next::Done)
    }
}

/// The valid selectors by which a role aggregates others.
fn selectors(role: &ClusterRole) -> impl Iterator<Item = Selector> {
    let all = role.aggregation_rule.iter().flat_map(|rule| &rule.cluster_role_selectors).flatten();
    all.filter_map(|selector| label_selector(selector).ok())
}

/// The roles that a role may aggregate, sorted by name. They are all roles only if a selector requires no value of a label.
fn candidates(snapshot: &Snapshot, role: &ClusterRole) -> Vec<Typed<ClusterRole>> {
    let mut keys = BTreeSet::new();
    for selector in selectors(role) {
        let Some(found) = snapshot.keys_by_label(&ClusterRole::group_kind(), None, &selector)
        else {
            return snapshot.list().collect();
        };
        keys.extend(found);
    }
    keys.into_iter().filter_map(|key| snapshot.get(key)).collect()
}

/// The selectors of the few roles that aggregate others.
type Aggregating = BTreeMap<ObjectKey, Vec<Selector>>;

/// Records a change. Returns the role if it aggregates others, and those that select it before or after the change.
fn concerned(aggregating: &mut Aggregating, change: &CacheChange) -> Vec<ObjectKey> {
    let role = change.new.as_ref().and_then(|role| role.decode::<ClusterRole>().ok());
    aggregating.remove(&change.key);
    if let Some(role) = role.filter(|role| role.aggregation_rule.is_some()) {
        aggregating.insert(change.key.clone(), selectors(&role).collect());
    }
    let selects =
        |selector: &Selector| change.versions().any(|it| selector.matches_map(&it.metadata.labels));
    let concerned =
        aggregating.iter().filter(|(key, own)| **key == change.key || own.iter().any(selects));
    concerned.map(|(key, _)| key.clone()).collect()
}

#[cfg(test)]
mod tests;
