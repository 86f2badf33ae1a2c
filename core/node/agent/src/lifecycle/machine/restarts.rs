//! Restart settings of single containers, which take precedence over the pod's policy.

use super::RestartPolicy;
use quorate_executor::ExitRecord;
use std::collections::{BTreeMap, BTreeSet};

/// By container name. Containers that are missing here follow the pod's policy.
pub(crate) type ContainerRestartPolicies = BTreeMap<String, ContainerRestartPolicy>;

/// The restart settings of a container.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct ContainerRestartPolicy {
    /// The container's own restart policy; `None` if the pod's applies.
    pub(crate) policy: Option<RestartPolicy>,
    /// Exits after which the container is restarted whatever the policy is.
    pub(crate) rules: Vec<ExitCodes>,
}

/// A set of exit codes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct ExitCodes {
    /// The listed codes.
    pub(crate) named: BTreeSet<i32>,
    /// Whether the set consists of all codes except the listed ones.
    pub(crate) others: bool,
}

impl ContainerRestartPolicy {
    /// Whether a rule matches an exit. A signal counts as exit code 128 + n, as in the status.
    pub(super) fn names(&self, exit: &ExitRecord) -> bool {
        let signalled = exit.signal.map(|signal| signal.saturating_add(128));
        let Some(code) = exit.code.or(signalled) else { return false };
        self.rules.iter().any(|codes| codes.named.contains(&code) != codes.others)
    }
}
