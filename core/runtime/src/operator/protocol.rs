//! The messages of the service. A request is JSON. Each reply begins with a tag: any number of [`OUTPUT`], and then one [`END`].
//!
//! Invariant: messages cross releases, so requests and fields are only added.

use crate::Error;
use quorate_machine::operator::Start;
use quorate_placement::overview::ItemFilter;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fmt;

pub(super) const SERVICE: &str = "operator";
/// Bytes of a log follow.
pub(super) const OUTPUT: u8 = 0;
/// The JSON of a `Result` follows, whose error is a [`Refusal`].
pub(super) const END: u8 = 1;

/// How the events begin that an instance keeps of these requests.
pub(crate) const BY_OPERATOR: &str = "an operator";

/// Each says what its answer is, if it has one.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Request {
    /// A [`Greeting`].
    Greet,
    /// A `Status`.
    Status,
    /// The id of the cluster.
    Found,
    Drain {
        instance: String,
    },
    Undrain {
        instance: String,
    },
    Remove {
        instance: String,
    },
    /// An `ItemList`.
    Items {
        placement: String,
        filter: ItemFilter,
    },
    /// An [`ItemReport`], as have the next two.
    Explain(ItemName),
    Pin {
        item: ItemName,
        instances: Vec<String>,
    },
    Unpin(ItemName),
    /// The version that is held.
    HoldVersion {
        machine: String,
    },
    /// What this instance has tried.
    DryRun {
        machine: String,
    },
    /// Whether the version was held.
    ActivateVersion {
        machine: String,
    },
    /// The seconds by which the time was set back.
    ResetTime {
        machine: String,
    },
    /// A list of [`TableSize`]s.
    Tables,
    /// A `JsonPage`.
    Rows {
        table: String,
        start: Start,
        limit: usize,
    },
    /// A `JsonRow`.
    Row {
        table: String,
        key: String,
    },
    /// Without a row, it is deleted.
    Edit {
        table: String,
        key: String,
        digest: String,
        row: Option<String>,
    },
    /// A list of `Allocation`s.
    Allocations {
        workload: String,
    },
    /// Output.
    Logs(LogRequest),
}

/// What an instance says about itself, at once.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Greeting {
    pub(crate) name: String,
    /// Why its readiness probe fails.
    pub(crate) unreadiness: Option<String>,
    /// The id of its cluster and the incarnation, once it has one.
    pub(crate) lineage: Option<(u64, u64)>,
    /// The addresses of the voters.
    pub(crate) voters: Vec<String>,
    /// The addresses of the live instances, by their names.
    pub(crate) instances: BTreeMap<String, String>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct ItemName {
    pub(crate) placement: String,
    /// As messages show it.
    pub(crate) key: String,
}

/// An `Explanation` with names in the place of owners.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct ItemReport {
    pub(crate) key: String,
    pub(crate) summary: String,
    pub(crate) owners: Vec<String>,
    pub(crate) moving_to: Option<String>,
    pub(crate) pinned_to: Vec<String>,
    pub(crate) unplaced: Option<String>,
    pub(crate) misplaced: BTreeMap<String, String>,
    pub(crate) failures: BTreeMap<String, String>,
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct TableSize {
    /// The machine's name, a slash, and its own.
    pub(crate) table: String,
    pub(crate) rows: u64,
    /// An estimate, without indexes and history.
    pub(crate) bytes: u64,
}

#[cfg(any(feature = "cli", feature = "workloads"))]
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Allocation {
    pub(crate) id: u64,
    pub(crate) replica: u32,
    pub(crate) version: u64,
    pub(crate) instance: String,
    pub(crate) state: String,
    pub(crate) is_healthy: bool,
    pub(crate) restarts: u32,
    pub(crate) message: Option<String>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct LogRequest {
    pub(crate) workload: String,
    /// The newest by default.
    pub(crate) allocation: Option<u64>,
    pub(crate) follows: bool,
    pub(crate) previous: bool,
    pub(crate) tail_lines: Option<usize>,
    pub(crate) timestamps: bool,
}

/// Why a request has no answer.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Refusal {
    pub(crate) kind: RefusalKind,
    pub(crate) reason: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum RefusalKind {
    /// This instance has done nothing, and another one may be able to.
    Elsewhere,
    /// This instance does not know what is named, and another one may.
    NotHere,
    /// What is named does not exist.
    NotFound,
    /// A row is not as it was seen.
    Changed,
    /// It may succeed later, and may have taken effect.
    Transient,
    #[serde(other)]
    Failed,
}

impl Request {
    /// Whether it can be sent again if its answer is lost.
    pub(super) fn is_repeatable(&self) -> bool {
        !matches!(self, Self::Edit { .. } | Self::Logs(_))
    }
}

impl RefusalKind {
    pub(crate) fn because(self, reason: impl Into<String>) -> Refusal {
        Refusal { kind: self, reason: reason.into() }
    }
}

impl fmt::Display for Refusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.reason)
    }
}

impl From<Error> for Refusal {
    fn from(error: Error) -> Self {
        let kind = match &error {
            Error::Placement(quorate_placement::Error::NotFound { .. }) => RefusalKind::NotFound,
            Error::Stopped | Error::Placement(quorate_placement::Error::Stopped) => {
                RefusalKind::Transient
            }
            _ if error.is_transient() => RefusalKind::Transient,
            _ => RefusalKind::Failed,
        };
        kind.because(error.to_string())
    }
}

impl From<quorate_machine::Error> for Refusal {
    fn from(error: quorate_machine::Error) -> Self {
        Error::from(error).into()
    }
}

impl From<quorate_placement::Error> for Refusal {
    fn from(error: quorate_placement::Error) -> Self {
        Error::from(error).into()
    }
}

impl From<Refusal> for Error {
    fn from(Refusal { kind, reason }: Refusal) -> Self {
        match kind {
            RefusalKind::Elsewhere | RefusalKind::Transient => {
                let certainty = if kind == RefusalKind::Elsewhere {
                    quorate_store::Certainty::DefinitelyNot
                } else {
                    quorate_store::Certainty::Unknown
                };
                quorate_store::Error::decode_unavailable(reason, certainty).into()
            }
            _ => Self::other(reason),
        }
    }
}

/// The refusal of a name that is not among the known ones.
pub(super) fn unknown(kind: &str, name: &str, known: &[impl AsRef<str>]) -> Refusal {
    const MAX_NAMES: usize = 20;
    let mut names: Vec<_> = known.iter().take(MAX_NAMES).map(AsRef::as_ref).collect();
    if known.len() > MAX_NAMES {
        names.push("…");
    }
    let others = if names.is_empty() { "none".to_owned() } else { names.join(", ") };
    RefusalKind::NotHere.because(format!("there is no {kind} {name:?} (there are: {others})"))
}
