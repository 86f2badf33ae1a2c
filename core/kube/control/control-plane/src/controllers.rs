//! Selects the built-in controllers that run.

use quorate_controllers::{ControllerOptions, all};
use quorate_reconcile::Reconciler;
use std::sync::Arc;

/// A selection by name, as in kube-controller-manager's `--controllers`.
#[derive(Clone, Debug)]
pub struct Controllers {
    chosen: Vec<String>,
}

impl Default for Controllers {
    fn default() -> Self {
        Self::chosen(["*"])
    }
}

impl Controllers {
    /// The selection with these names: `name`, `-name` or `*`.
    pub fn chosen<S: Into<String>>(names: impl IntoIterator<Item = S>) -> Self {
        Self { chosen: names.into_iter().map(Into::into).collect() }
    }

    /// Rejects names that no controller has.
    pub fn check(&self) -> Result<(), String> {
        let controllers = all(ControllerOptions::default());
        let mut known: Vec<&str> = controllers.iter().map(|one| one.name()).collect();
        let is_known = |name: &&String| {
            *name == "*" || known.contains(&name.strip_prefix('-').unwrap_or(name))
        };
        let Some(unknown) = self.chosen.iter().find(|name| !is_known(name)) else { return Ok(()) };
        known.sort_unstable();
        Err(format!("unknown controller {unknown:?}: choose from {}, or \"*\"", known.join(", ")))
    }

    /// Creates the selected controllers; a name takes precedence over `*`.
    pub fn make(&self, options: ControllerOptions) -> Vec<Arc<dyn Reconciler>> {
        let is = |name: &str| self.chosen.iter().any(|chosen| chosen == name);
        let mut controllers = all(options);
        controllers.retain(|one| {
            let name = one.name();
            is(name) || (is("*") && !is(&format!("-{name}")))
        });
        controllers
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn names(chosen: &[&str]) -> Vec<&'static str> {
        let controllers = Controllers::chosen(chosen.iter().copied());
        controllers.check().unwrap();
        controllers.make(ControllerOptions::default()).iter().map(|one| one.name()).collect()
    }

    #[test]
    fn controllers_are_chosen_as_in_kubernetes() {
        let every = names(&["*"]);
        assert!(every.len() > 10);
        assert_eq!(names(&[]), [""; 0]);
        assert_eq!(names(&["replicaset", "deployment"]), ["deployment", "replicaset"]);
        let without = names(&["*", "-job"]);
        assert_eq!(without.len(), every.len() - 1);
        assert!(!without.contains(&"job"));
    }

    #[test]
    fn an_unknown_name_is_refused_with_the_valid_ones() {
        let error = Controllers::chosen(["deployments"]).check().unwrap_err();
        for words in ["\"deployments\"", "cronjob, daemonset, deployment, "] {
            assert!(error.contains(words), "{error}");
        }
    }
}
