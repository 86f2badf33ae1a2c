//! The ClusterRole aggregation controller.
//!
//! Guarantees: a role with an `aggregationRule` has the rules of all roles that its selectors
//! match, without duplicates, sorted by the role's name. They are written for display only:
//! authorization evaluates the selectors itself.

mod desired;

use quorate_kinds::ClusterRole;
use quorate_macros::async_impl;
use quorate_reconcile::{Context, Error, Next, Reconciler, Watch};
use quorate_resources::{Kind, Typed};
use quorate_types::ObjectKey;
use serde_json::json;

/// The controller.
#[derive(Debug, Default)]
pub(crate) struct ClusterRoles;

#[async_impl]
impl Reconciler for ClusterRoles {
    fn name(&self) -> &'static str {
        "clusterrole"
    }

    fn watches(&self) -> Vec<Watch> {
        // Few roles aggregate others, and any changed role may match their selectors, before or
        // after the change.
        vec![Watch::map(ClusterRole::group_kind(), |snapshot, _| {
            let gathering = snapshot.list::<ClusterRole>();
            gathering.filter(|it| it.aggregation_rule.is_some()).map(|it| it.object.key()).collect()
        })]
    }

    async fn reconcile(&self, cx: &Context, key: &ObjectKey) -> Result<Next, Error> {
        let Some(role) = cx.snapshot().get::<ClusterRole>(key) else { return Ok(Next::Done) };
        let others: Vec<Typed<ClusterRole>> = cx.snapshot().list().collect();
        let others = others.iter().map(|role| &**role);
        let Some(rules) = desired::rules(&role, others)? else { return Ok(Next::Done) };
        let mut new = (*role.object).clone();
        new.body.insert("rules".to_owned(), json!(rules));
        cx.commit(crate::objects::edit::update(&role.object, new).into_iter().collect()).await?;
        Ok(Next::Done)
    }
}

#[cfg(test)]
mod tests;
