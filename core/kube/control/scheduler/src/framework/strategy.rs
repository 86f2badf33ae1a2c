//! How free resources turn into points.

use crate::amounts::share;

/// Which nodes `NodeResourcesFit` prefers.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum ScoringStrategy {
    /// Those with the most free resources, so that load is spread.
    #[default]
    LeastAllocated,
    /// Those with the least that still suffice, so that nodes are filled up one after the other.
    MostAllocated,
    /// By a curve: pairs of used percent and points from 0 to 100, sorted by the first; straight lines between them.
    RequestedToCapacityRatio(Vec<(i64, i64)>),
}

impl ScoringStrategy {
    /// Points from 0 to 100 for a resource of which this much would be in use.
    #[inline]
    pub(crate) fn points(&self, used: i64, capacity: i64) -> i64 {
        if capacity <= 0 {
            return 0;
        }
        self.of_percent(share(used, capacity))
    }

    /// The same for a resource that would be in use to this part.
    #[inline]
    pub(crate) fn of_percent(&self, percent: i64) -> i64 {
        match self {
            Self::LeastAllocated => 100 - percent,
            Self::MostAllocated => percent,
            Self::RequestedToCapacityRatio(curve) => on_curve(curve, percent),
        }
    }
}

fn on_curve(curve: &[(i64, i64)], percent: i64) -> i64 {
    let after = curve.partition_point(|(at, _)| *at <= percent);
    let points = match (after.checked_sub(1).and_then(|at| curve.get(at)), curve.get(after)) {
        (Some((x, y)), Some((next_x, next_y))) => {
            y + (next_y - y) * (percent - x) / (next_x - x).max(1)
        }
        (Some((_, y)), None) | (None, Some((_, y))) => *y,
        (None, None) => 0,
    };
    points.clamp(0, 100)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_strategy_scores_nodes_by_allocation() {
        let curve = ScoringStrategy::RequestedToCapacityRatio(vec![(0, 0), (50, 100), (100, 20)]);
        let cases = [
            (ScoringStrategy::LeastAllocated, [100, 75, 0]),
            (ScoringStrategy::MostAllocated, [0, 25, 100]),
            (curve, [0, 50, 20]),
        ];
        for (strategy, expected) in cases {
            assert_eq!([0, 2, 8].map(|used| strategy.points(used, 8)), expected, "{strategy:?}");
        }
        assert_eq!(ScoringStrategy::LeastAllocated.points(1, 0), 0, "nothing is offered");
    }
}
