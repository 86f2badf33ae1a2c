//! The nodes in small sections.
//!
//! If an upper bound for the points in a section is known, planning can skip all of its nodes at
//! once. A section lies within one zone, because pods are spread over zones: points for or against
//! a zone apply to all nodes of the section.

use super::Domains;
use std::sync::Arc;

/// The most nodes in a section. Small in tests, so that small clusters have several sections.
const MAX_SECTION_NODES: usize = if cfg!(test) { 2 } else { 64 };

/// Some nodes of one zone.
#[derive(Debug)]
pub(crate) struct Section {
    /// Its domain among the zones.
    pub(crate) zone: usize,
    /// Positions of its nodes, in order; at least one.
    pub(crate) nodes: Vec<usize>,
}

/// All nodes.
#[derive(Debug)]
pub(crate) struct Sections {
    pub(crate) zones: Arc<Domains>,
    pub(crate) all: Vec<Section>,
    /// The section of each node, by the node's position.
    pub(crate) of: Vec<usize>,
}

impl Sections {
    pub(super) fn new(zones: Arc<Domains>) -> Self {
        let mut all: Vec<Section> = Vec::new();
        let mut of = Vec::with_capacity(zones.of.len());
        // By zone: the section that is not full yet.
        let mut open: Vec<Option<usize>> = vec![None; zones.count + 1];
        for (at, &zone) in zones.of.iter().enumerate() {
            let section = open[zone].unwrap_or(all.len());
            if section == all.len() {
                all.push(Section { zone, nodes: Vec::with_capacity(MAX_SECTION_NODES) });
            }
            all[section].nodes.push(at);
            of.push(section);
            open[zone] = Some(section).filter(|_| all[section].nodes.len() < MAX_SECTION_NODES);
        }
        Self { zones, all, of }
    }
}
