//! What an instance says about itself.

use crate::unstable::{Amounts, CPU, MEMORY};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// An instance that items can be placed on.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct InstanceInfo {
    /// Its name, which is unique in the cluster.
    pub name: String,
    /// Where other instances reach it.
    pub address: String,
    /// Its failure domain. An instance without one counts as a zone of its own.
    pub zone: Option<String>,
    /// Whatever the application wants its filters, scores and routers to know.
    pub labels: BTreeMap<String, String>,
    /// The total weight that it accepts in each placement. Load is shared in proportion to it. An
    /// instance without one has no limit, and gets the same share as the largest that has one.
    pub capacity: Option<u64>,
    /// Whether its items are to move elsewhere.
    pub draining: bool,
    /// The amounts that it offers to all placements and pools together, by name. It has no limit
    /// for `cpu` and `memory` unless they are named here, and none of any other resource.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub resources: BTreeMap<String, u64>,
    /// The part of `resources` that is held by something other than the items of a plan.
    #[doc(hidden)]
    #[serde(skip)]
    pub held_by_others: Amounts,
}

impl InstanceInfo {
    /// An instance that has only a name.
    #[must_use]
    pub fn new(name: impl Into<String>) -> Self {
        Self { name: name.into(), ..Self::default() }
    }

    /// Sets the zone.
    #[must_use]
    pub fn with_zone(self, zone: impl Into<String>) -> Self {
        Self { zone: Some(zone.into()), ..self }
    }

    /// Sets the capacity.
    #[must_use]
    pub fn with_capacity(self, capacity: u64) -> Self {
        Self { capacity: Some(capacity), ..self }
    }

    /// Offers an amount of a resource.
    #[must_use]
    pub fn with_resource(mut self, name: impl Into<String>, amount: u64) -> Self {
        self.resources.insert(name.into(), amount);
        self
    }

    /// How much of a resource it admits; `None` if there is no limit.
    #[doc(hidden)]
    #[must_use]
    pub fn limit_of(&self, resource: &str) -> Option<u64> {
        let offered = self.resources.get(resource).copied();
        if resource == CPU || resource == MEMORY { offered } else { offered.or(Some(0)) }
    }

    /// Adds a label.
    #[must_use]
    pub fn with_label(mut self, key: impl Into<String>, value: impl Into<String>) -> Self {
        self.labels.insert(key.into(), value.into());
        self
    }

    /// The value of a label.
    #[must_use]
    pub fn label(&self, key: &str) -> Option<&str> {
        self.labels.get(key).map(String::as_str)
    }
}
