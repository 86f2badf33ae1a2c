//! Finds the best node for a pod without looking at each of them.
//!
//! For every section of nodes an upper bound of their points is known. Sections are searched from
//! the highest bound down, until no other section can have a better node.

use super::local::{REFUSED, is_feasible};
use crate::cluster::{Section, Sections};
use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::sync::Arc;

/// An upper bound of the points in each section.
#[derive(Debug, Default)]
pub(super) struct ScoreBounds {
    /// `None` if nothing is known.
    sections: Option<Arc<Sections>>,
    /// By section. May be too high after points have dropped; searching the section corrects it.
    points: Vec<i64>,
}

/// So many nodes had to be looked at one by one that scoring all of them together is faster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct VisitLimitExceeded;

impl ScoreBounds {
    /// Records the new points of a node.
    pub(super) fn changed(&mut self, at: usize, points: i64) {
        if let Some(sections) = &self.sections {
            let peak = &mut self.points[sections.of[at]];
            *peak = points.max(*peak);
        }
    }

    /// Drops all bounds, because any node may have other points.
    pub(super) fn forget(&mut self) {
        self.sections = None;
    }

    fn follow(&mut self, sections: &Arc<Sections>, points: &[i64]) {
        if self.sections.as_ref().is_some_and(|known| Arc::ptr_eq(known, sections)) {
            return;
        }
        let peak = |section: &Section| {
            let points = section.nodes.iter().map(|at| points[*at]);
            points.max().unwrap_or(REFUSED)
        };
        self.points = sections.all.iter().map(peak).collect();
        self.sections = Some(Arc::clone(sections));
    }

    /// The node with the highest total. Among equal ones it is the first, so that the result is
    /// reproducible.
    ///
    /// `points` are the nodes' own points by position, and `more` the most that can be added to
    /// them in each zone. `total` returns the exact total of a node, given its position and zone.
    pub(super) fn best(
        &mut self,
        sections: &Arc<Sections>,
        points: &[i64],
        more: &[i64],
        mut total: impl FnMut(usize, usize) -> Result<i64, VisitLimitExceeded>,
    ) -> Result<Option<usize>, VisitLimitExceeded> {
        self.follow(sections, points);
        let promising = |(number, section): (usize, &Section)| {
            let most = self.points[number] + more[section.zone];
            is_feasible(most).then(|| (most, Reverse(section.nodes[0]), number))
        };
        let promising = sections.all.iter().enumerate().filter_map(promising);
        let mut places: Vec<(i64, Reverse<usize>, usize)> = Vec::with_capacity(sections.all.len());
        places.extend(promising);
        let mut promising = BinaryHeap::from(places);
        let mut best: Option<(i64, Reverse<usize>)> = None;
        while let Some((most, first, number)) = promising.pop()
            && Some((most, first)) > best
        {
            let section = &sections.all[number];
            let mut peak = REFUSED;
            for &at in &section.nodes {
                peak = peak.max(points[at]);
                let most = points[at] + more[section.zone];
                if is_feasible(most) && Some((most, Reverse(at))) > best {
                    let total = total(at, section.zone)?;
                    best = best.max(is_feasible(total).then_some((total, Reverse(at))));
                }
            }
            self.points[number] = peak;
        }
        Ok(best.map(|(_, Reverse(at))| at))
    }
}
