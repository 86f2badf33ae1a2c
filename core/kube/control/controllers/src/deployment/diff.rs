//! Derives the writes from the existing replica sets and their new sizes.

use super::desired::{REVISION, annotate, annotate_replicas, former_replicas, revision_of};
use crate::objects::edit;
use quorate_kinds::{Deployment, ReplicaSet};
use quorate_planner::rollout::{Size, Sizes};
use quorate_resources::{Change, Object, Typed};
use serde_json::json;
use std::sync::Arc;

/// A deployment's replica sets: that of the current template, if it exists, and the others, oldest first.
#[derive(Clone, Debug, Default)]
pub(super) struct Sets {
    pub(super) new: Option<Typed<ReplicaSet>>,
    pub(super) old: Vec<Typed<ReplicaSet>>,
}

impl Sets {
    /// Finds the replica set of the current template and sorts the others.
    pub(super) fn sort(mut all: Vec<Typed<ReplicaSet>>, hash: &str) -> Self {
        all.sort_by(|a, b| age(&a.object).cmp(&age(&b.object)));
        let label = super::desired::TEMPLATE_HASH;
        let is_new = |set: &Typed<ReplicaSet>| {
            set.object.metadata.labels.get(label).is_some_and(|own| own == hash)
        };
        // If there are two, the oldest one is used, as in Kubernetes, so that no pod is restarted.
        let new = all.iter().position(is_new).map(|at| all.remove(at));
        Self { new, old: all }
    }

    /// Whether there are new and old pods, and the deployment had fewer replicas when they were
    /// last scaled.
    pub(super) fn were_for_fewer(&self, desired: i64) -> bool {
        let is_active = |set: &&Typed<ReplicaSet>| size(set).wanted > 0;
        let before =
            self.new.as_ref().filter(is_active).and_then(|set| former_replicas(&set.object));
        before.is_some_and(|before| before < desired) && self.old.iter().any(|set| is_active(&set))
    }

    /// The revision number of the current template: higher than every other.
    pub(super) fn revision(&self) -> i64 {
        let newest_old = self.old.iter().map(|set| revision_of(&set.object)).max().unwrap_or(0);
        let own = self.new.as_ref().map_or(0, |set| revision_of(&set.object));
        if own > newest_old { own } else { newest_old + 1 }
    }
}

fn age(set: &Object) -> (i64, Option<&String>, &String) {
    let metadata = &set.metadata;
    (revision_of(set), metadata.creation_timestamp.as_ref(), &metadata.name)
}

/// The sizes of a replica set.
pub(super) fn size(set: &Typed<ReplicaSet>) -> Size {
    let status = set.status.as_ref();
    Size {
        wanted: set.spec.replicas.unwrap_or(1).into(),
        existing: status.map_or(0, |status| status.replicas).into(),
        available: status.and_then(|status| status.available_replicas).unwrap_or(0).into(),
    }
}

/// The writes for the sets whose size, revision, annotations or `minReadySeconds` change.
pub(super) fn resize(
    deployment: &Typed<Deployment>,
    sets: &Sets,
    sizes: &Sizes,
    revision: i64,
) -> Vec<Change> {
    let new = sets.new.iter().filter_map(|set| {
        let mut object = sized(set, sizes.new);
        annotate(&mut object, &deployment.object, revision);
        // The field is not part of the template, so changing it creates no new replica set.
        let ready = deployment.spec.min_ready_seconds.unwrap_or(0);
        if ready != set.spec.min_ready_seconds.unwrap_or(0) {
            edit::set_field(&mut object, &["spec", "minReadySeconds"], json!(ready));
        }
        edit::update(&set.object, object)
    });
    let old = sets.old.iter().zip(&sizes.old);
    let old = old.filter_map(|(set, size)| {
        let mut object = sized(set, *size);
        // A rollback makes this set the current one again.
        if *size > 0 {
            annotate_replicas(&mut object, &deployment.object);
        }
        edit::update(&set.object, object)
    });
    new.chain(old).collect()
}

fn sized(set: &Typed<ReplicaSet>, size: i64) -> Object {
    let mut object = (*set.object).clone();
    edit::set_field(&mut object, &["spec", "replicas"], json!(size));
    object
}

/// Deletes empty old sets beyond the history limit, the oldest first.
pub(super) fn clean_up(sets: &Sets, limit: usize) -> Vec<Change> {
    let is_empty = |set: &&Typed<ReplicaSet>| {
        let size = size(set);
        size.wanted == 0 && size.existing == 0 && !set.object.metadata.is_deleting()
    };
    let empty: Vec<_> = sets.old.iter().filter(is_empty).collect();
    let surplus = empty.len().saturating_sub(limit);
    empty.into_iter().take(surplus).map(|set| edit::deletion(&set.object)).collect()
}

/// The write that sets the revision of the deployment itself, if it is outdated.
pub(super) fn show_revision(deployment: &Arc<Object>, revision: i64) -> Option<Change> {
    let mut object = (**deployment).clone();
    object.metadata.annotations.insert(REVISION.to_owned(), revision.to_string());
    edit::update(deployment, object)
}
