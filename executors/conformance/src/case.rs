//! A test case: its name, its requirements and its action.

use crate::{Bench, Subject, Verdict};
use futures::future::LocalBoxFuture;
use quorate_executor::Capabilities;

/// The body of a case.
pub type Action = for<'b> fn(&'b Bench<'b>) -> LocalBoxFuture<'b, Verdict>;

/// What a subject may support: a capability of its executor, or a way for the suite to observe its
/// tasks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Need {
    /// [`Capabilities::survives_agent`].
    SurvivesAgent,
    /// [`Capabilities::contains_descendants`].
    ContainsDescendants,
    /// [`Capabilities::exit_signals`].
    ExitSignals,
    /// [`Capabilities::mounts`].
    Mounts,
    /// [`Capabilities::security`].
    Security,
    /// [`Capabilities::limits_cpu`].
    LimitsCpu,
    /// [`Capabilities::limits_memory`].
    LimitsMemory,
    /// [`Capabilities::limits_pids`].
    LimitsPids,
    /// [`Capabilities::exec`].
    Exec,
    /// [`Capabilities::attach`].
    Attach,
    /// [`Capabilities::usage`].
    Usage,
    /// [`Subject::shares_files`].
    Files,
    /// [`Subject::shares_processes`].
    Processes,
    /// [`Subject::shares_network`].
    Network,
    /// [`Subject::unix`].
    Unix,
    /// [`Subject::cut`].
    Cut,
    /// [`Capabilities::sandboxes`].
    Sandboxes,
    /// [`Capabilities::deadlines`].
    Deadlines,
    /// [`Capabilities::namespaces`].
    Namespaces,
    /// [`Capabilities::sysctls`].
    Sysctls,
    /// [`Capabilities::resize`].
    Resize,
    /// [`Capabilities::exec_timeouts`].
    ExecTimeouts,
    /// [`Capabilities::attach_before_start`] or [`Capabilities::start_job`].
    Jobs,
    /// [`Capabilities::attach_before_start`].
    AttachBeforeStart,
    /// [`Capabilities::signals`].
    Signals,
    /// [`Capabilities::no_network`].
    NoNetwork,
    /// [`Capabilities::own_networks`], on a machine that has what they need.
    OwnNetworks,
    /// The executor lacks [`Capabilities::refuses_confined`].
    Confines,
}

impl Need {
    /// Whether a subject with these capabilities supports it.
    #[must_use]
    pub fn met(self, subject: &Subject, capabilities: Capabilities) -> bool {
        match self {
            Self::SurvivesAgent => capabilities.survives_agent,
            Self::ContainsDescendants => capabilities.contains_descendants,
            Self::ExitSignals => capabilities.exit_signals,
            Self::Mounts => capabilities.mounts,
            Self::Security => capabilities.security,
            Self::LimitsCpu => capabilities.limits_cpu,
            Self::LimitsMemory => capabilities.limits_memory,
            Self::LimitsPids => capabilities.limits_pids,
            Self::Exec => capabilities.exec,
            Self::Attach => capabilities.attach,
            Self::Usage => capabilities.usage,
            Self::Sandboxes => capabilities.sandboxes,
            Self::Deadlines => capabilities.deadlines,
            Self::Namespaces => capabilities.namespaces,
            Self::Sysctls => capabilities.sysctls,
            Self::Resize => capabilities.resize,
            Self::ExecTimeouts => capabilities.exec_timeouts,
            Self::Jobs => capabilities.attach_before_start || capabilities.start_job,
            Self::AttachBeforeStart => capabilities.attach_before_start,
            Self::Signals => capabilities.signals,
            Self::NoNetwork => capabilities.no_network,
            Self::OwnNetworks => capabilities.own_networks && !capabilities.refuses_own_network,
            Self::Confines => !capabilities.refuses_confined,
            Self::Files => subject.shares_files,
            Self::Processes => subject.shares_processes,
            Self::Network => subject.shares_network,
            Self::Unix => subject.unix,
            Self::Cut => subject.cut.is_some(),
        }
    }
}

/// One test case.
#[derive(Clone, Copy, Debug)]
pub struct Case {
    /// `area.what_holds`; unique.
    pub name: &'static str,
    /// What the subject must support for the case to make sense.
    pub needs: &'static [Need],
    /// What the subject must not support: the case tests how the executor behaves without it.
    pub lacks: Option<Need>,
    /// The body.
    pub action: Action,
}

impl Case {
    /// A case for every subject.
    pub(crate) const fn new(name: &'static str, action: Action) -> Self {
        Self { name, needs: &[], lacks: None, action }
    }

    /// Restricts the case to subjects that support all of these.
    pub(crate) const fn with(mut self, needs: &'static [Need]) -> Self {
        self.needs = needs;
        self
    }

    /// Restricts the case to subjects that do not support this.
    pub(crate) const fn without(mut self, lacks: Need) -> Self {
        self.lacks = Some(lacks);
        self
    }

    /// Why the case does not apply to a subject; `None` if it does.
    pub(crate) fn reason_to_skip(
        &self,
        subject: &Subject,
        capabilities: Capabilities,
    ) -> Option<String> {
        let unmet = self.needs.iter().find(|need| !need.met(subject, capabilities));
        let unmet = unmet.map(|need| format!("needs {need:?}"));
        let met = self.lacks.filter(|need| need.met(subject, capabilities));
        unmet.or_else(|| met.map(|need| format!("only without {need:?}")))
    }
}
