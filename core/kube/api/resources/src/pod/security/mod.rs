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
    broken_by: fn(&PodView<'_>) -> Option<Violation>,
}

impl Standard {
    /// How a pod violates the standard, in the words of Kubernetes; `None` if it conforms.
    #[must_use]
    pub fn violation(&self, pod: &PodView<'_>) -> Option<String> {
        let applies = |rule: &&Rule| {
            rule.level <= self.level && !(rule.covered && self.level == Level::Restricted)
        };
        let rules = baseline::RULES.iter().chain(restricted::RULES).filter(applies);
        let judge = |rule: &Rule| match rule.of_processes && self.unprivileged_processes {
            true => baseline::process_with_rights(pod),
            false => (rule.broken_by)(pod),
        };
        let found: Vec<String> = rules.filter_map(judge).map(|it| it.to_string()).collect();
        (!found.is_empty()).then(|| found.join(", "))
    }
}

#[cfg(test)]
mod tests;
