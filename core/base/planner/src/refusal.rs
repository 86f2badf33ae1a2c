//! Why something is not placed.

use quorate_metrics::guard::Panicked;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fmt;

/// Why an instance cannot take an item, or a node a pod. Equal texts are counted together, so keep
/// names and numbers out of it.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Refusal(pub String);

impl From<&str> for Refusal {
    fn from(text: &str) -> Self {
        Self(text.to_owned())
    }
}

/// Why no instance can take a replica.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Unplaced {
    /// The number of instances.
    pub instances: usize,
    /// How many of them have each reason.
    pub reasons: BTreeMap<Refusal, usize>,
}

impl Unplaced {
    pub(crate) fn after_panic(instances: usize, panic: &Panicked) -> Self {
        let reason = format!("could not be checked, as the policy panicked: {}", panic.message());
        Self { instances, reasons: BTreeMap::from([(Refusal(reason), instances)]) }
    }
}

impl fmt::Display for Unplaced {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "0/{} instances are available", self.instances)?;
        write_refusals(f, &self.reasons)
    }
}

impl std::error::Error for Unplaced {}

/// Ends a sentence with the reasons and their counts, as kube-scheduler does.
///
/// # Errors
/// The formatter failed.
pub fn write_refusals(
    f: &mut fmt::Formatter<'_>,
    reasons: &BTreeMap<Refusal, usize>,
) -> fmt::Result {
    let mut separator = ": ";
    for (reason, count) in reasons {
        write!(f, "{separator}{count} {}", reason.0)?;
        separator = ", ";
    }
    f.write_str(".")
}
