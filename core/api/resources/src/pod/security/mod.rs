//! Pod Security Standards: rules that keep pods from taking over their node, and the labels with
//! which a namespace enforces them.
//!
//! Levels, labels, rules and messages are those of Kubernetes. One rule is added, because here a
//! pod can be a process of the machine: see [`Level::Baseline`].
//!
//! ```
//! use quorate_resources::pod::security::{Level, PodView, Policy};
//! use quorate_resources::Object;
//! use serde_json::json;
//!
//! let labels = [("pod-security.kubernetes.io/enforce".to_owned(), "baseline".to_owned())];
//! let policy = Policy::of(&labels.into());
//! assert_eq!(policy.enforce.level, Level::Baseline);
//! let pod = Object::from_value(json!({
//!     "apiVersion": "v1", "kind": "Pod", "metadata": { "name": "web" },
//!     "spec": { "runtimeClassName": "docker", "hostPID": true, "containers": [{ "name": "main" }] },
//! }))?;
//! let violation = policy.enforce.violation(&PodView::of(&pod).unwrap()).unwrap();
//! assert_eq!(violation, "host namespaces (hostPID=true)");
//! # Ok::<(), quorate_resources::FieldError>(())
//! ```

mod baseline;
mod by_default;
mod policy;
mod restricted;
mod view;
mod words;

pub use baseline::SAFE_SYSCTLS;
pub use by_default::EnforcedByDefault;
pub(crate) use policy::ENFORCE;
pub use policy::{Level, Policy, Standard, Version, invalid_labels};
pub use view::PodView;

use words::Violation;

/// One rule of a standard.
struct Rule {
    /// The least strict level that has it.
    level: Level,
    /// Whether a rule of the restricted level includes this one.
    covered: bool,
    /// Whether the rule is about pods that run as processes, which a namespace can accept separately.
    of_processes: bool,
    /// The versions that have it.
    versions: Versions,
    broken_by: fn(&PodView<'_>) -> Option<Violation>,
}

/// The versions of the standards that have a rule. All older versions have the rules of v1.34.
#[derive(Clone, Copy)]
enum Versions {
    All,
    /// Up to v1.34.
    WithoutUserNamespaces,
    /// From v1.35 on, where a pod with `hostUsers: false` may do more.
    WithUserNamespaces,
}

impl Versions {
    fn contains(self, version: Version) -> bool {
        match self {
            Self::All => true,
            Self::WithoutUserNamespaces => !version.knows_user_namespaces(),
            Self::WithUserNamespaces => version.knows_user_namespaces(),
        }
    }
}

impl Standard {
    /// How a pod violates the standard, in the words of Kubernetes; `None` if it conforms.
    #[must_use]
    pub fn violation(&self, pod: &PodView<'_>) -> Option<String> {
        let applies = |rule: &&Rule| {
            rule.level <= self.level
                && !(rule.covered && self.level == Level::Restricted)
                && rule.versions.contains(self.version)
        };
        let rules = baseline::RULES.iter().chain(restricted::RULES).filter(applies);
        let judge = |rule: &Rule| match rule.of_processes && self.unprivileged_processes {
            true => baseline::process_with_rights(pod),
            false => (rule.broken_by)(pod),
        };
        let found: Vec<String> = rules.filter_map(judge).map(|it| it.to_string()).collect();
        (!found.is_empty()).then(|| found.join(", "))
    }

    /// Whether every pod that conforms to this level and version also conforms to those of `other`.
    #[doc(hidden)]
    #[must_use]
    pub fn implies(&self, other: &Self) -> bool {
        let allows_more =
            self.version.knows_user_namespaces() && !other.version.knows_user_namespaces();
        other.level == Level::Privileged || (self.level >= other.level && !allows_more)
    }
}

#[cfg(test)]
mod tests;
