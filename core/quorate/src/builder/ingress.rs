//! The Ingress proxy, which runs beside the service proxy.

use super::ClusterBuilder;
use crate::NodeTiming;
use crate::addon::{Addon, RunningAddon};
use quorate_ingress::{
    DefaultClass, IngressAdmission, IngressOptions, IngressProxy, NodeReporter, ProblemReporter,
};
use quorate_reconcile::{Cache, Reconciler};
use quorate_resources::{Admission, Objects};
use std::path::Path;
use std::sync::Arc;

impl Addon for IngressOptions {
    fn reconcilers(&self, _: NodeTiming) -> Vec<Arc<dyn Reconciler>> {
        vec![Arc::new(DefaultClass), Arc::new(NodeReporter), Arc::new(ProblemReporter::default())]
    }

    fn start(
        &self,
        cache: &Arc<Cache>,
        objects: &Objects,
        data_dir: Option<&Path>,
    ) -> Option<RunningAddon> {
        let mut options = self.clone();
        options.data_dir = data_dir.map(Path::to_owned).or(options.data_dir);
        options.reports_problems = false;
        Some(Box::new(IngressProxy::start(Arc::clone(cache), objects.clone(), options)))
    }
}

impl ClusterBuilder {
    /// Adds the admission plugin of Ingresses after the plugins added so far, or removes it.
    pub(super) fn set_ingress_admission(&mut self, enabled: bool) {
        let admission = IngressAdmission::default();
        self.admission.retain(|plugin| plugin.name() != admission.name());
        if enabled {
            self.admission.push(Arc::new(admission));
        }
    }

    /// Adds the Ingress proxy, if it is to run.
    pub(super) fn resolve_ingress(&mut self) {
        if self.components.ingress == Some(true) {
            self.ingress = Some(Arc::new(self.ingress_options.take().unwrap_or_default()));
        }
    }
}
