//! The admission plugins that have something to do, for each kind and operation. A cluster has twenty, and most objects
//! concern none but the webhooks.
//!
//! Invariant: each list has the order in which the plugins were added.

use crate::{Admission, AdmissionRule};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

type Plugins = Vec<Arc<dyn Admission>>;

#[derive(Clone, Debug, Default)]
pub(super) struct AdmissionChain {
    pub(super) all: Plugins,
    without_rules: Plugins,
    by_rule: BTreeMap<AdmissionRule<'static>, Plugins>,
}

impl AdmissionChain {
    pub(super) fn push(&mut self, plugin: Arc<dyn Admission>) {
        if let Some(rules) = plugin.admission_rules() {
            for rule in BTreeSet::from_iter(rules) {
                let list = self.by_rule.entry(rule).or_insert_with(|| self.without_rules.clone());
                list.push(Arc::clone(&plugin));
            }
        } else {
            for list in self.by_rule.values_mut().chain([&mut self.without_rules]) {
                list.push(Arc::clone(&plugin));
            }
        }
        self.all.push(plugin);
    }

    pub(super) fn of<'a>(&'a self, rule: AdmissionRule<'a>) -> &'a Plugins {
        self.by_rule.get(&rule).unwrap_or(&self.without_rules)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Claims, Error, Object, Objects, Operation};
    use AdmissionRule::{Create, Delete};

    #[derive(Debug)]
    struct Plugin(&'static str, Option<Vec<AdmissionRule<'static>>>);

    #[quorate_macros::async_impl]
    impl Admission for Plugin {
        fn name(&self) -> &'static str {
            self.0
        }

        fn admission_rules(&self) -> Option<Vec<AdmissionRule<'static>>> {
            self.1.clone()
        }

        async fn admit(
            &self,
            _: &Objects,
            _: Operation,
            _: &mut Object,
            _: Option<&Object>,
        ) -> Result<Claims, Error> {
            Ok(Claims::default())
        }
    }

    #[test]
    fn plugins_without_rules_see_everything_and_the_order_is_kept() {
        let mut chain = AdmissionChain::default();
        let (twice, all) = (vec![Create("Pod"); 2], AdmissionRule::all("Pod"));
        for (name, rules) in [("a", None), ("b", Some(twice)), ("c", None), ("d", Some(all))] {
            chain.push(Arc::new(Plugin(name, rules)));
        }
        let names = |rule| chain.of(rule).iter().map(|it| it.name()).collect::<String>();
        assert_eq!(
            [Create("Pod"), Delete("Pod"), Create("Node")].map(names),
            ["abcd", "acd", "ac"]
        );
    }
}
