//! Pod security of namespaces that do not configure it.

use super::ClusterBuilder;
use quorate_resources::pod::security::{EnforcedByDefault, Level};

impl ClusterBuilder {
    /// Labels each new namespace to enforce this Pod Security Standard, unless the namespace names one itself. With
    /// [`Level::Baseline`], pods run as processes only where an administrator has allowed it, because such pods can
    /// read all that the agent's user can read. By default namespaces accept every pod, as in Kubernetes.
    #[must_use]
    pub fn pod_security(self, level: Level) -> Self {
        self.admission(EnforcedByDefault::new(level))
    }
}
