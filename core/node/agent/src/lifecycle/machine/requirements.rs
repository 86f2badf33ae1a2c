//! The requests and limits of a container, as the journal keeps them.

use quorate_kinds::k8s_openapi::api::core::v1::ResourceRequirements;
use quorate_kinds::k8s_openapi::apimachinery::pkg::api::resource::Quantity as Text;
use quorate_types::Quantity;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The resources that can be resized.
const RESIZABLE: [&str; 2] = ["cpu", "memory"];

/// Quantities by resource name, as the pod spells them.
type List = BTreeMap<String, String>;

/// The requests and limits of a container.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Requirements {
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    requests: List,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    limits: List,
}

impl Requirements {
    pub(crate) fn of(resources: Option<&ResourceRequirements>) -> Self {
        let list = |list: Option<&BTreeMap<String, Text>>| {
            list.into_iter().flatten().map(|(name, text)| (name.clone(), text.0.clone())).collect()
        };
        Self {
            requests: list(resources.and_then(|it| it.requests.as_ref())),
            limits: list(resources.and_then(|it| it.limits.as_ref())),
        }
    }

    pub(crate) fn to_api(&self) -> ResourceRequirements {
        let list = |list: &List| {
            let texts = list.iter().map(|(name, text)| (name.clone(), Text(text.clone())));
            (!list.is_empty()).then(|| texts.collect())
        };
        ResourceRequirements {
            requests: list(&self.requests),
            limits: list(&self.limits),
            claims: None,
        }
    }

    /// The resources whose request or limit differs. Another spelling of the same amount does not.
    pub(crate) fn changes(&self, other: &Self) -> Vec<&'static str> {
        let amounts = |of: &Self, name: &str| {
            [&of.requests, &of.limits].map(|list| list.get(name)?.parse::<Quantity>().ok())
        };
        RESIZABLE.into_iter().filter(|name| amounts(self, name) != amounts(other, name)).collect()
    }
}
