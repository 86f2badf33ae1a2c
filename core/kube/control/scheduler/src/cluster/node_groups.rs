//! How labels group the nodes, cached until labels or positions of nodes change.

use super::{Domains, Sections, ZONE};
use crate::NodeInfo;
use quorate_seams::sync::Mutex;
use std::collections::{HashMap, HashSet};
use std::sync::{Arc, OnceLock};

/// The groups that were needed so far.
#[derive(Debug, Default)]
pub(super) struct NodeGroups {
    domains: Mutex<HashMap<String, Arc<Domains>>>,
    /// The labels that some node has.
    labels: OnceLock<HashSet<String>>,
    /// The domains of all other labels, of which pods can name any number.
    unlabelled: OnceLock<Arc<Domains>>,
    sections: OnceLock<Arc<Sections>>,
}

impl NodeGroups {
    /// The topology domains of a label.
    pub(super) fn domains(&self, label: &str, nodes: &[NodeInfo]) -> Arc<Domains> {
        if let Some(known) = self.domains.lock().get(label) {
            return Arc::clone(known);
        }
        let of_label = || Arc::new(Domains::of_label(label, nodes));
        // Zones are told from other domains by their pointer.
        if label != ZONE && !self.has_label(label, nodes) {
            return Arc::clone(self.unlabelled.get_or_init(of_label));
        }
        let domains = of_label();
        self.domains.lock().insert(label.to_owned(), Arc::clone(&domains));
        domains
    }

    /// Whether some node has a label.
    pub(super) fn has_label(&self, label: &str, nodes: &[NodeInfo]) -> bool {
        let all = || {
            let borrowed: HashSet<&String> =
                nodes.iter().flat_map(|node| node.labels.keys()).collect();
            borrowed.into_iter().cloned().collect()
        };
        self.labels.get_or_init(all).contains(label)
    }

    /// The nodes of each zone in small sections.
    pub(super) fn sections(&self, nodes: &[NodeInfo]) -> Arc<Sections> {
        Arc::clone(self.sections.get_or_init(|| Arc::new(Sections::new(self.domains(ZONE, nodes)))))
    }

    /// The zones, if the sections are known.
    pub(super) fn zones(&self) -> Option<&Arc<Domains>> {
        self.sections.get().map(|sections| &sections.zones)
    }

    /// Drops the groups, because labels or positions of nodes have changed.
    pub(super) fn forget(&mut self) {
        *self = Self::default();
    }
}
