//! An instance's status, and what its monitor reads of it.

use super::{Instance, Shared};
use crate::Error;
use crate::status::{Monitor, Status};
use quorate_machine::Machines;
use std::collections::BTreeMap;
use std::sync::{Arc, Weak};

/// A handle that lets all of the instance be dropped.
pub(crate) struct WeakInstance(Weak<Shared>);

impl WeakInstance {
    pub(crate) fn upgrade(&self) -> Option<Instance> {
        Some(Instance { shared: self.0.upgrade()?, owner: None })
    }
}

/// # Status
impl Instance {
    /// How the cluster is doing, beginning with what is wrong. It also works without a majority, and takes up to two seconds if
    /// members of the store do not answer.
    #[quorate_macros::boxed]
    pub async fn status(&self) -> Status {
        self.monitor().status().await
    }

    /// Its monitor, which has the probes, the metrics and the page as services.
    #[must_use]
    pub fn monitor(&self) -> Monitor {
        self.shared.monitor.clone()
    }

    pub(crate) fn downgrade(&self) -> WeakInstance {
        WeakInstance(Arc::downgrade(&self.shared))
    }

    pub(crate) fn machines(&self) -> &Machines {
        &self.shared.machines
    }

    /// One for each of its machines.
    pub(crate) fn machine_operators(&self) -> Vec<quorate_machine::operator::Operator> {
        self.machines().operators(&self.unguarded_store(), &(self.shared.endpoints.clone() as _))
    }

    pub(crate) fn comparison(&self) -> Option<&crate::comparison::Comparison> {
        self.shared.comparison.get().map(Arc::as_ref)
    }

    pub(crate) fn has_begun_stop(&self) -> bool {
        self.shared.stop_began.get().is_some()
    }

    /// Why it has failed.
    pub(crate) fn failure(&self) -> Option<String> {
        let failure = self.shared.failure.get().filter(|it| !matches!(***it, Error::Stopped));
        failure.map(ToString::to_string)
    }

    /// The releases of Quorate that the live instances run, by their names.
    pub(crate) fn quorate_versions(&self) -> BTreeMap<String, String> {
        let mut versions = self.shared.comparison.get().map(|it| it.versions()).unwrap_or_default();
        versions.insert(self.name().to_owned(), crate::comparison::VERSION.to_owned());
        versions
    }

    #[cfg(feature = "http")]
    pub(crate) fn keep_listeners(&self, listeners: Vec<crate::Task<()>>) -> crate::Result<()> {
        self.with_running(|running| running.listeners = listeners)
    }
}
