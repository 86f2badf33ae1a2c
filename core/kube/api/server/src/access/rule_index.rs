//! Rules indexed by resource, so that an action is compared with few of them.
//!
//! Built when roles change, and only read by requests.

use super::rule::ALL;
use super::{Action, Rule, Target};
use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;

/// A set of rules with an index.
#[derive(Debug, Default)]
pub(super) struct RuleIndex {
    rules: Vec<Arc<Rule>>,
    /// Rules for a resource or its subresources, by resource.
    of_resource: HashMap<String, Vec<Arc<Rule>>>,
    /// Rules for all resources, or for a subresource of all.
    of_all: Vec<Arc<Rule>>,
    of_paths: Vec<Arc<Rule>>,
}

impl RuleIndex {
    pub(super) fn new(rules: Vec<Arc<Rule>>) -> Self {
        let mut index = Self::default();
        for rule in &rules {
            let resources: BTreeSet<&str> = rule.resources.iter().map(|it| whole(it)).collect();
            for resource in resources {
                let found = match resource {
                    ALL => &mut index.of_all,
                    _ => index.of_resource.entry(resource.to_owned()).or_default(),
                };
                found.push(Arc::clone(rule));
            }
            if !rule.paths.is_empty() {
                index.of_paths.push(Arc::clone(rule));
            }
        }
        Self { rules, ..index }
    }

    /// All rules.
    pub(super) fn rules(&self) -> impl Iterator<Item = &Rule> {
        self.rules.iter().map(|rule| &**rule)
    }

    /// Whether a rule allows the action.
    pub(super) fn allows(&self, action: &Action) -> bool {
        let any = |rules: &Vec<Arc<Rule>>| rules.iter().any(|rule| rule.allows(action));
        match &action.target {
            Target::Path(_) => any(&self.of_paths),
            Target::Resource(target) => {
                any(&self.of_all) || self.of_resource.get(whole(&target.resource)).is_some_and(any)
            }
        }
    }
}

/// The resource without its subresource: `pods` for `pods/log`.
fn whole(resource: &str) -> &str {
    resource.split_once('/').map_or(resource, |(whole, _)| whole)
}
