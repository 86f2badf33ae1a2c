//! The checks of `/livez` and `/readyz`, and their counters.

use std::sync::atomic::AtomicU64;

/// The checks, with etcd's names.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Check {
    DataCorruption,
    SerializableRead,
    LinearizableRead,
    NonLearner,
}

impl Check {
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::DataCorruption => "data_corruption",
            Self::SerializableRead => "serializable_read",
            Self::LinearizableRead => "linearizable_read",
            Self::NonLearner => "non_learner",
        }
    }
}

/// Each path with its checks.
pub(crate) const PATHS: [(&str, &[Check]); 2] = [
    ("livez", &[Check::SerializableRead]),
    (
        "readyz",
        &[
            Check::DataCorruption,
            Check::SerializableRead,
            Check::LinearizableRead,
            Check::NonLearner,
        ],
    ),
];

/// How often a check of a path has passed and failed, and its last result.
#[derive(Debug)]
pub(crate) struct CheckCounts {
    pub(crate) path: &'static str,
    pub(crate) check: Check,
    pub(crate) passed: AtomicU64,
    pub(crate) failed: AtomicU64,
    pub(crate) last: AtomicU64,
}

/// Counters for all checks, at zero.
pub(crate) fn counts() -> Vec<CheckCounts> {
    let of = |(path, checks): (&'static str, &'static [Check])| {
        checks.iter().map(move |check| CheckCounts {
            path,
            check: *check,
            passed: AtomicU64::default(),
            failed: AtomicU64::default(),
            last: AtomicU64::default(),
        })
    };
    PATHS.into_iter().flat_map(of).collect()
}
