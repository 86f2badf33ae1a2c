//! The order in which pods are scheduled.

use crate::framework::{PodView, SchedulerProfile};
use quorate_types::ObjectKey;

/// Sorts pending pods: by priority or the number that a plugin returns instead, then by age, then
/// by name.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Order {
    rank: i64,
    created: Option<String>,
    key: ObjectKey,
}

impl Order {
    pub(crate) fn of(pod: PodView<'_>, profile: &SchedulerProfile) -> Self {
        let mut plugins = profile.plugins.iter();
        let rank = plugins.find_map(|(plugin, _)| plugin.queue_sort(pod));
        Self {
            rank: rank.unwrap_or(-i64::from(pod.priority())),
            created: pod.object.metadata.creation_timestamp.clone(),
            key: pod.key.clone(),
        }
    }
}
