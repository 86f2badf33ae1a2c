//! How labels group the nodes, cached until labels or positions of nodes change.

use super::{Domains, Sections, ZONE};
use crate::NodeInfo;
use std::collections::HashMap;
use std::sync::Arc;

/// The groups that were needed so far.
#[derive(Debug, Default)]
pub(super) struct NodeGroups {
    domains: HashMap<String, Arc<Domains>>,
    sections: Option<Arc<Sections>>,
}

impl NodeGroups {
    /// The topology domains of a label.
    pub(super) fn domains(&mut self, label: &str, nodes: &[NodeInfo]) -> Arc<Domains> {
        if let Some(known) = self.domains.get(label) {
            return Arc::clone(known);
        }
        let domains = Arc::new(Domains::of_label(label, nodes));
        self.domains.insert(label.to_owned(), Arc::clone(&domains));
        domains
    }

    /// The nodes of each zone in small sections.
    pub(super) fn sections(&mut self, nodes: &[NodeInfo]) -> Arc<Sections> {
        if let Some(known) = &self.sections {
            return Arc::clone(known);
        }
        let sections = Arc::new(Sections::new(self.domains(ZONE, nodes)));
        self.sections = Some(Arc::clone(&sections));
        sections
    }

    /// The zones, if the sections are known.
    pub(super) fn zones(&self) -> Option<&Arc<Domains>> {
        self.sections.as_ref().map(|sections| &sections.zones)
    }

    /// Drops the groups, because labels or positions of nodes have changed.
    pub(super) fn forget(&mut self) {
        self.domains.clear();
        self.sections = None;
    }
}
