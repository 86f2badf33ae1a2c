//! Amounts of CPU, memory and pods.

use quorate_kinds::k8s_openapi::apimachinery::pkg::api::resource::Quantity as Text;
use quorate_types::Quantity;
use std::collections::BTreeMap;

/// CPU, memory and number of pods: requested or available amounts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Amounts {
    /// CPU in thousandths of a core.
    pub cpu_milli: i64,
    /// Memory in bytes.
    pub memory_bytes: i64,
    /// Number of pods.
    pub pods: i64,
}

impl Amounts {
    /// Reads a resource list. Missing entries count as zero, and so do invalid ones, which
    /// validation rejects before they are stored.
    pub(crate) fn from_list(list: Option<&BTreeMap<String, Text>>) -> Self {
        let quantity = |name: &str| -> Quantity {
            list.and_then(|list| list.get(name))
                .and_then(|text| text.0.parse().ok())
                .unwrap_or_default()
        };
        Self {
            cpu_milli: narrow(quantity("cpu").milli()),
            memory_bytes: narrow(quantity("memory").units()),
            pods: narrow(quantity("pods").units()),
        }
    }

    /// The sum.
    #[inline]
    pub(crate) fn plus(self, other: Self) -> Self {
        Self {
            cpu_milli: self.cpu_milli.saturating_add(other.cpu_milli),
            memory_bytes: self.memory_bytes.saturating_add(other.memory_bytes),
            pods: self.pods.saturating_add(other.pods),
        }
    }

    /// The difference.
    #[inline]
    pub(crate) fn minus(self, other: Self) -> Self {
        Self {
            cpu_milli: self.cpu_milli.saturating_sub(other.cpu_milli),
            memory_bytes: self.memory_bytes.saturating_sub(other.memory_bytes),
            pods: self.pods.saturating_sub(other.pods),
        }
    }
}

/// The cap of every counted amount; anything larger counts as this. Thousands of such amounts can
/// be added without overflow or saturation, so that each can be subtracted again exactly.
pub(crate) const MAX_AMOUNT: i64 = i64::MAX >> 14;

/// An amount limited to what can be counted.
pub(crate) fn narrow(value: i128) -> i64 {
    i64::try_from(value).unwrap_or(MAX_AMOUNT).clamp(0, MAX_AMOUNT)
}

/// `part` as a percentage of `whole`, rounded down; 0 if there is no whole.
#[inline]
pub(crate) fn share(part: i64, whole: i64) -> i64 {
    part.clamp(0, whole.max(0)).saturating_mul(100) / whole.max(1)
}
