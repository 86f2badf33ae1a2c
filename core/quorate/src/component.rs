//! The built-in parts of a cluster that can be switched on and off.

use quorate_control_plane::Controllers;

/// A built-in part of a cluster, for [`ClusterBuilder::enable`](crate::ClusterBuilder::enable) and
/// [`disable`](crate::ClusterBuilder::disable). All run by default, except the Ingress proxy.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Component {
    /// The scheduler. Without it, the application binds pods itself.
    Scheduler,
    /// All built-in controllers. It overrides earlier choices of single ones.
    Controllers,
    /// The built-in controller with this [name](quorate_reconcile::Reconciler::name), such as `deployment`.
    /// [`ClusterBuilder::start`](crate::ClusterBuilder::start) rejects an unknown name, and lists the valid ones.
    Controller(String),
    /// The service proxy, with which this process forwards connections to Services.
    ServiceProxy,
    /// Nodes serve LoadBalancer Services without a class at their own addresses. Without it, another controller gives
    /// these their addresses. The choice has to be the same on all servers.
    ServiceLb,
    /// The Ingress proxy. It serves Ingresses as soon as there is one, by default on the ports 80 and 443 of all nodes.
    /// Enabling it also adds the admission plugin of Ingresses, after the plugins added so far. Needs the feature `server`.
    #[cfg(feature = "server")]
    Ingress,
}

impl Component {
    /// The built-in controller with this name.
    #[must_use]
    pub fn controller(name: impl Into<String>) -> Self {
        Self::Controller(name.into())
    }
}

/// Which components run.
pub(crate) struct Components {
    pub(crate) scheduler: bool,
    /// In the syntax of kube-controller-manager's `--controllers`.
    controllers: Vec<String>,
    pub(crate) service_proxy: bool,
    pub(crate) service_lb: bool,
    /// `None` if it was neither enabled nor disabled.
    #[cfg(feature = "server")]
    pub(crate) ingress: Option<bool>,
}

impl Default for Components {
    fn default() -> Self {
        Self {
            scheduler: true,
            controllers: vec!["*".to_owned()],
            service_proxy: true,
            service_lb: true,
            #[cfg(feature = "server")]
            ingress: None,
        }
    }
}

impl Components {
    pub(crate) fn set(&mut self, component: Component, enabled: bool) {
        match component {
            Component::Scheduler => self.scheduler = enabled,
            Component::Controllers => {
                self.controllers = if enabled { vec!["*".to_owned()] } else { Vec::new() };
            }
            Component::Controller(name) => {
                let negated = format!("-{name}");
                self.controllers.retain(|chosen| *chosen != name && *chosen != negated);
                self.controllers.push(if enabled { name } else { negated });
            }
            Component::ServiceProxy => self.service_proxy = enabled,
            Component::ServiceLb => self.service_lb = enabled,
            #[cfg(feature = "server")]
            Component::Ingress => self.ingress = Some(enabled),
        }
    }

    pub(crate) fn controllers(&self) -> Controllers {
        Controllers::chosen(self.controllers.clone())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_controllers::ControllerOptions;

    fn running(components: &Components) -> Vec<&'static str> {
        let controllers = components.controllers().make(ControllerOptions::default());
        controllers.iter().map(|one| one.name()).collect()
    }

    #[test]
    fn the_last_choice_for_a_controller_counts() {
        let mut components = Components::default();
        let all = running(&components);
        components.set(Component::controller("job"), true);
        components.set(Component::controller("job"), false);
        assert_eq!(running(&components).len(), all.len() - 1);
        assert!(!running(&components).contains(&"job"));
        components.set(Component::Controllers, true);
        assert_eq!(running(&components), all);
        components.set(Component::Controllers, false);
        components.set(Component::controller("job"), true);
        assert_eq!(running(&components), ["job"]);
    }
}
