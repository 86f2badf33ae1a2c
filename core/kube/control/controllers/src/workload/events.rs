//! Messages of events about workloads: which pods were created and deleted, and which replica sets
//! were scaled.

use crate::objects::field;
use quorate_resources::Change;

/// The most names in one message. The others are only counted.
const MAX_LISTED_NAMES: usize = 5;

/// The effect of a change on pods.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum PodChange {
    /// Creates a pod.
    Created,
    /// Deletes the pod of this name.
    Deleted(String),
    /// Neither.
    None,
}

impl PodChange {
    pub(crate) fn of(change: &Change) -> Self {
        match change {
            Change::Create(object) if object.kind == "Pod" => Self::Created,
            Change::Delete { kind, key, .. } if kind.kind == "Pod" => {
                Self::Deleted(key.name.clone())
            }
            _ => Self::None,
        }
    }
}

/// A message about what was done to pods.
pub(crate) fn pods(verb: &str, names: &[String]) -> String {
    match names {
        [one] => format!("{verb} pod: {one}"),
        many if many.len() <= MAX_LISTED_NAMES => format!("{verb} pods: {}", many.join(", ")),
        many => {
            let more = many.len() - MAX_LISTED_NAMES;
            format!("{verb} pods: {} and {more} more", many[..MAX_LISTED_NAMES].join(", "))
        }
    }
}

/// Messages about replica sets whose size changes.
pub(crate) fn scalings(changes: &[Change]) -> Vec<String> {
    let scaling = |change: &Change| {
        let (set, from) = match change {
            Change::Create(set) => (set, 0),
            Change::Update { object, old: Some(old) } => (object, field::replicas(old)),
            _ => return None,
        };
        let to = field::replicas(set);
        let way = match from.cmp(&to) {
            std::cmp::Ordering::Less => "up",
            std::cmp::Ordering::Equal => return None,
            std::cmp::Ordering::Greater => "down",
        };
        let name = &set.metadata.name;
        let is_set = set.kind == "ReplicaSet";
        is_set.then(|| format!("Scaled {way} replica set {name} from {from} to {to}"))
    };
    changes.iter().filter_map(scaling).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{config_map, replica_set};
    use std::sync::Arc;

    #[test]
    fn a_message_names_few_pods_and_counts_the_rest() {
        let names = |text: &str| text.chars().map(String::from).collect::<Vec<_>>();
        assert_eq!(pods("Created", &names("a")), "Created pod: a");
        assert_eq!(pods("Deleted", &names("ab")), "Deleted pods: a, b");
        let many = names("abcdefg");
        assert_eq!(pods("Created", &many), "Created pods: a, b, c, d, e and 2 more");
    }

    #[test]
    fn sets_grow_and_shrink() {
        let resized = |from: i32, to: i32| Change::Update {
            object: replica_set("a", to),
            old: Some(Arc::new(replica_set("a", from))),
        };
        let other = Change::Create(config_map("x"));
        let changes = [Change::Create(replica_set("b", 2)), resized(3, 1), resized(2, 2), other];
        assert_eq!(
            scalings(&changes),
            ["Scaled up replica set b from 0 to 2", "Scaled down replica set a from 3 to 1"]
        );
    }
}
