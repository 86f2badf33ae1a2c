//! What the checks have found.

use std::fmt;

/// What is checked.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum Check {
    /// Its version, and the modules and privileges for pod networks.
    Kernel,
    /// Whether limits of process pods would be enforced.
    Cgroups,
    /// Whether the ports are free.
    Ports,
    /// Whether other machines would reach these ports.
    Firewall,
    /// Whether the time is set and synchronized.
    Clock,
    /// Whether the container engine answers.
    Engine,
    /// Whether the data directory is writable, has room, and syncs quickly.
    Disk,
    /// What a start would say about the settings of the node: runtimes, paths and files.
    Options,
    /// Whether the servers of a cluster answer, and how far away they are.
    Servers,
    /// Whether the machine's routes leave room for the addresses of pods and Services.
    Ranges,
}

/// How much a finding matters.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum Severity {
    /// Nothing is wrong.
    Ok,
    /// It was not checked.
    Skipped,
    /// A cluster runs, but lacks a feature or is at risk.
    Warning,
    /// A cluster does not start, or does not work.
    Failure,
}

/// One result of a check.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Finding {
    /// The check.
    pub check: Check,
    /// How much it matters.
    pub severity: Severity,
    /// What was found; for a problem, its cause.
    pub message: String,
    /// What to do about a problem, unless the message says that.
    pub remedy: Option<String>,
}

/// The findings of all checks. It is displayed as a table for people to read.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Report {
    /// In the order of [`Check`], and at least one for each but [`Check::Options`] and [`Check::Servers`].
    pub findings: Vec<Finding>,
}

impl Report {
    /// Whether nothing has failed. There may be warnings.
    #[must_use]
    pub fn is_ok(&self) -> bool {
        self.count(Severity::Failure) == 0
    }

    fn count(&self, severity: Severity) -> usize {
        self.findings.iter().filter(|finding| finding.severity == severity).count()
    }
}

impl Check {
    pub(crate) fn found(self, severity: Severity, message: impl Into<String>) -> Finding {
        Finding { check: self, severity, message: message.into(), remedy: None }
    }

    pub(crate) fn ok(self, message: impl Into<String>) -> Finding {
        self.found(Severity::Ok, message)
    }

    pub(crate) fn skipped(self, message: impl Into<String>) -> Finding {
        self.found(Severity::Skipped, message)
    }

    pub(crate) fn warning(self, cause: impl Into<String>, remedy: impl Into<String>) -> Finding {
        Finding { remedy: Some(remedy.into()), ..self.found(Severity::Warning, cause) }
    }

    pub(crate) fn failure(self, cause: impl Into<String>, remedy: impl Into<String>) -> Finding {
        Finding { remedy: Some(remedy.into()), ..self.found(Severity::Failure, cause) }
    }
}

impl fmt::Display for Check {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(&format!("{self:?}").to_lowercase())
    }
}

impl fmt::Display for Severity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            Self::Ok => "ok",
            Self::Skipped => "skipped",
            Self::Warning => "warning",
            Self::Failure => "FAILED",
        })
    }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for Finding { check, severity, message, remedy } in &self.findings {
            writeln!(f, "{severity:8} {check:9} {message}")?;
            if let Some(remedy) = remedy {
                writeln!(f, "{:18} remedy: {remedy}", "")?;
            }
        }
        let (failures, warnings) = (self.count(Severity::Failure), self.count(Severity::Warning));
        writeln!(f, "\nfailures: {failures}, warnings: {warnings}")
    }
}
