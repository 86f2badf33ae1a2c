//! The labels of a namespace that say which pods it accepts.

use crate::FieldError;
use std::collections::BTreeMap;
use std::fmt;
use std::str::FromStr;

/// The prefix of the labels.
const PREFIX: &str = "pod-security.kubernetes.io/";
/// The label with the level that is enforced.
pub(crate) const ENFORCE: &str = "pod-security.kubernetes.io/enforce";
/// A label with its only value. It makes a namespace that enforces a standard accept pods that run
/// as processes, if these have no rights on their node.
const PROCESSES: &str = "quorate.dev/process-pods";
const UNPRIVILEGED: &str = "unprivileged";

/// How far a pod may reach into its node.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum Level {
    /// No restrictions.
    #[default]
    Privileged,
    /// Forbids what is known to let a pod take over its node. This includes pods that run as
    /// processes, because they see the files and processes of their machine.
    Baseline,
    /// Allows only what is considered good practice.
    Restricted,
}

impl Level {
    fn parse(text: &str) -> Option<Self> {
        [Self::Privileged, Self::Baseline, Self::Restricted]
            .into_iter()
            .find(|level| level.to_string() == text)
    }
}

impl FromStr for Level {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        Self::parse(text)
            .ok_or_else(|| format!("{text:?} must be privileged, baseline or restricted"))
    }
}

impl fmt::Display for Level {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Privileged => "privileged",
            Self::Baseline => "baseline",
            Self::Restricted => "restricted",
        })
    }
}

/// The Kubernetes release whose rules apply. Here the rules of the latest release always apply, and
/// the version only appears in messages.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum Version {
    /// The latest one.
    #[default]
    Latest,
    /// Version 1 with this minor number.
    Minor(u16),
}

impl Version {
    fn parse(text: &str) -> Option<Self> {
        match text.strip_prefix("v1.") {
            None => (text == "latest").then_some(Self::Latest),
            Some(minor) => minor.parse().ok().map(Self::Minor),
        }
    }
}

impl fmt::Display for Version {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Latest => f.write_str("latest"),
            Self::Minor(minor) => write!(f, "v1.{minor}"),
        }
    }
}

/// A level and a version: `restricted:latest`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Standard {
    /// The level.
    pub level: Level,
    /// The version.
    pub version: Version,
    /// Whether pods may run as processes if their user and groups have no rights on their node and
    /// they cannot gain any.
    pub unprivileged_processes: bool,
}

impl fmt::Display for Standard {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.level, self.version)
    }
}

/// The standards of a namespace, by what happens to pods that violate them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Policy {
    /// They are refused.
    pub enforce: Standard,
    /// They are noted in the server's log.
    pub audit: Standard,
    /// Clients that create them, or workloads with such pods in their template, receive a warning.
    pub warn: Standard,
}

impl Policy {
    /// Reads the labels of a namespace. An invalid level means the strictest one for `enforce`, and
    /// the least strict one for `audit` and `warn`. Without a label for `warn`, there are warnings
    /// about what `enforce` refuses.
    #[must_use]
    pub fn of(labels: &BTreeMap<String, String>) -> Self {
        if !labels.keys().any(|key| key.starts_with(PREFIX)) {
            return Self::default();
        }
        let unprivileged_processes = labels.get(PROCESSES).is_some_and(|it| it == UNPRIVILEGED);
        let standard = |mode: &str, invalid: Level| {
            let level = labels.get(&format!("{PREFIX}{mode}"));
            let version = labels.get(&format!("{PREFIX}{mode}-version"));
            let version = version.and_then(|text| Version::parse(text)).unwrap_or_default();
            let level = level.map(|text| Level::parse(text).unwrap_or(invalid));
            level.map(|level| Standard { level, version, unprivileged_processes })
        };
        let enforce = standard("enforce", Level::Restricted).unwrap_or_default();
        Self {
            enforce,
            audit: standard("audit", Level::Privileged).unwrap_or_default(),
            warn: standard("warn", Level::Privileged).unwrap_or(enforce),
        }
    }
}

/// The invalid labels.
#[must_use]
pub fn invalid_labels(labels: &BTreeMap<String, String>) -> Vec<FieldError> {
    let faults = labels.iter().filter_map(|(key, value)| {
        let rule = match key.strip_prefix(PREFIX) {
            None if key == PROCESSES && value != UNPRIVILEGED => "must be \"unprivileged\"",
            Some("enforce" | "audit" | "warn") if Level::parse(value).is_none() => {
                "must be one of privileged, baseline, restricted"
            }
            Some("enforce-version" | "audit-version" | "warn-version")
                if Version::parse(value).is_none() =>
            {
                "must be \"latest\" or \"v1.x\""
            }
            _ => return None,
        };
        let path = format!("metadata.labels[{key}]");
        Some(FieldError::invalid(path, format!("{value:?}: {rule}")))
    });
    faults.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn labels(pairs: &[(&str, &str)]) -> BTreeMap<String, String> {
        pairs.iter().map(|(key, value)| (format!("{PREFIX}{key}"), (*value).to_owned())).collect()
    }

    fn read(pairs: &[(&str, &str)]) -> [String; 3] {
        let Policy { enforce, audit, warn } = Policy::of(&labels(pairs));
        [enforce, audit, warn].map(|standard| standard.to_string())
    }

    #[test]
    fn namespace_labels_set_enforce_audit_and_warn() {
        let open = "privileged:latest";
        assert_eq!(read(&[]), [open; 3]);
        let enforced = read(&[("enforce", "baseline"), ("enforce-version", "v1.30")]);
        assert_eq!(enforced, ["baseline:v1.30", open, "baseline:v1.30"]);
        let own = read(&[("enforce", "baseline"), ("warn", "restricted"), ("audit", "restricted")]);
        assert_eq!(own, ["baseline:latest", "restricted:latest", "restricted:latest"]);
        let invalid = read(&[("enforce", "none"), ("warn", "none"), ("audit", "none")]);
        assert_eq!(invalid, ["restricted:latest", open, open]);
    }

    #[test]
    fn invalid_labels_are_reported() {
        let valid = labels(&[("enforce", "baseline"), ("warn-version", "v1.9")]);
        assert!(invalid_labels(&valid).is_empty());
        let mut invalid = labels(&[("audit", "tight"), ("enforce-version", "1.30")]);
        invalid.insert(PROCESSES.to_owned(), "all".to_owned());
        let faults = invalid_labels(&invalid);
        let faults: Vec<String> = faults.iter().map(ToString::to_string).collect();
        assert_eq!(
            faults,
            [
                "metadata.labels[pod-security.kubernetes.io/audit]: \"tight\": must be one of privileged, baseline, restricted",
                "metadata.labels[pod-security.kubernetes.io/enforce-version]: \"1.30\": must be \"latest\" or \"v1.x\"",
                "metadata.labels[quorate.dev/process-pods]: \"all\": must be \"unprivileged\"",
            ]
        );
    }
}
