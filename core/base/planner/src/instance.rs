//! What an instance says about itself.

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
