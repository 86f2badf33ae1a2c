//! The rules of an aggregated ClusterRole.

use quorate_kinds::{ClusterRole, PolicyRule, label_selector};
use quorate_reconcile::Error;
use std::collections::BTreeSet;

/// The rules that the role should have; `None` if it has no aggregation rule.
pub(super) fn rules<'r>(
    role: &ClusterRole,
    others: impl Iterator<Item = &'r ClusterRole>,
) -> Result<Option<Vec<PolicyRule>>, Error> {
    let Some(gathers) = &role.aggregation_rule else { return Ok(None) };
    let selectors = gathers.cluster_role_selectors.iter().flatten();
    // Unlike a workload's selector, an empty one is allowed and matches every role.
    let selectors: Vec<_> =
        selectors.map(label_selector).collect::<Result<_, _>>().map_err(Error::failed)?;
    let chosen = others.filter(|other| {
        let labels = other.metadata.labels.clone().unwrap_or_default();
        let fits = selectors.iter().any(|selector| selector.matches_map(&labels));
        fits && other.metadata.name != role.metadata.name
    });
    let mut seen = BTreeSet::new();
    let mut rules = Vec::new();
    for rule in chosen.flat_map(|other| other.rules.iter().flatten()) {
        let PolicyRule { api_groups, non_resource_urls, resource_names, resources, verbs } = rule;
        if seen.insert((api_groups, non_resource_urls, resource_names, resources, verbs)) {
            rules.push(rule.clone());
        }
    }
    Ok(Some(rules))
}
