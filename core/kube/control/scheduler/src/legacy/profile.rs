//! The first form of a profile.

use super::single_point::SinglePoint;
use crate::framework::{Weight, limited};
use crate::{Filter, PreFilter, SchedulerProfile, Score, filters, scores};
use std::sync::Arc;

/// The filters and scores of one scheduler; by default the built-in ones. A
/// [`SchedulerProfile`] has all further settings and can be made from
/// this.
#[deprecated(note = "use `SchedulerProfile`")]
#[derive(Clone, Debug)]
pub struct Profile {
    /// A node has to pass all of them.
    pub filters: Vec<Arc<dyn Filter>>,
    /// A node has to pass all of them; they run after the others.
    pub pre_filters: Vec<Arc<dyn PreFilter>>,
    /// The node with the highest weighted sum of scores is chosen.
    pub scores: Vec<(Arc<dyn Score>, i64)>,
}

impl Default for Profile {
    fn default() -> Self {
        Self {
            filters: vec![
                Arc::new(filters::Ready),
                Arc::new(filters::Taints),
                Arc::new(filters::NodeSelector),
                Arc::new(filters::NodeAffinity),
                Arc::new(filters::RuntimeClass),
                Arc::new(filters::Fit),
            ],
            pre_filters: vec![
                Arc::new(filters::Volumes),
                Arc::new(filters::TopologySpread),
                Arc::new(filters::PodAffinity),
            ],
            scores: vec![
                (Arc::new(scores::Spread), 2),
                (Arc::new(scores::PreferredNodes), 2),
                (Arc::new(scores::LeastAllocated), 1),
            ],
        }
    }
}

impl Profile {
    /// Adds a filter after the built-in ones.
    #[must_use]
    pub fn with_filter(mut self, filter: impl Filter + 'static) -> Self {
        self.filters.push(Arc::new(filter));
        self
    }

    /// Adds a filter that needs the state of the whole cluster.
    #[must_use]
    pub fn with_pre_filter(mut self, filter: impl PreFilter + 'static) -> Self {
        self.pre_filters.push(Arc::new(filter));
        self
    }

    /// Adds a score with its weight.
    #[must_use]
    pub fn with_score(mut self, score: impl Score + 'static, weight: i64) -> Self {
        self.scores.push((Arc::new(score), weight));
        self
    }
}

impl SchedulerProfile {
    fn add(&mut self, plugin: SinglePoint, weight: i64) {
        let weight = limited(weight);
        let is_built_in = match &plugin {
            SinglePoint::Filter(filter) => filter.enable_in(self),
            SinglePoint::PreFilter(filter) => filter.enable_in(self),
            SinglePoint::Score(score) => score.enable_in(self, weight),
        };
        if !is_built_in {
            self.plugins.push((Arc::new(plugin), Weight::Factor(weight)));
        }
    }
}

/// The profile of `default-scheduler` with these plugins, and with all built-in plugins that
/// [`Profile`] cannot express.
impl From<Profile> for SchedulerProfile {
    fn from(profile: Profile) -> Self {
        let mut built = Self::default();
        let on = &mut built.enabled;
        (on.fit, on.volumes, on.spread, on.pod_affinity) = Default::default();
        (built.of_nodes, built.weights) = Default::default();
        profile.filters.into_iter().for_each(|it| built.add(SinglePoint::Filter(it), 0));
        profile.pre_filters.into_iter().for_each(|it| built.add(SinglePoint::PreFilter(it), 0));
        profile
            .scores
            .into_iter()
            .for_each(|(it, weight)| built.add(SinglePoint::Score(it), weight));
        built
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn both_forms_have_the_same_default() {
        let [former, present] = [Profile::default().into(), SchedulerProfile::default()];
        assert_eq!(format!("{former:?}"), format!("{present:?}"));
    }
}
