//! The history of a workload's template, with one `ControllerRevision` for each version.
//!
//! A revision holds a patch that restores its template; `kubectl rollout undo` applies it.
//!
//! Invariant: equal templates share a revision, and the current one has the highest number.

use crate::objects::{canonical, edit, field};
use crate::workload::{claim, template};
use quorate_kinds::ControllerRevision;
use quorate_reconcile::Snapshot;
use quorate_resources::{Change, Kind, Object, Typed};
use quorate_types::{Selector, Uid};
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::sync::Arc;

/// The label with a template's hash, on pods and revisions.
pub(crate) const HASH: &str = "controller-revision-hash";
/// The annotation of `kubectl apply`, which is not part of the history.
const LAST_APPLIED: &str = "kubectl.kubernetes.io/last-applied-configuration";
/// The annotation with the cause of a change, which `kubectl rollout history` shows.
const CHANGE_CAUSE: &str = "kubernetes.io/change-cause";
const HASH_LENGTH: usize = 10;

/// The revisions of a workload, and which of them is the current one.
#[derive(Clone, Debug)]
pub(crate) struct History {
    /// Name of the current template's revision. Pods have its hash as a label.
    pub(crate) current: String,
    /// Hash of the current template.
    pub(crate) hash: String,
    /// The writes that update the history.
    pub(crate) changes: Vec<Change>,
    /// All stored revisions, oldest first, without the one that is being created.
    pub(crate) stored: Vec<Arc<Object>>,
}

/// Finds the revision of the workload's template, and the writes that update the history.
pub(crate) fn history(snapshot: &Snapshot, workload: &Object, selector: &Selector) -> History {
    let stored = workload.metadata.uid.as_ref().map(|uid| stored(snapshot, uid));
    let stored = stored.unwrap_or_default();
    let data = data(workload);
    let highest = stored.iter().map(|one| number(one)).max().unwrap_or(0);
    // A revision that another version has stored may be spelled differently and lack defaults.
    let is_same = |one: &&Arc<Object>| {
        let template = one.pointer("/data/spec/template");
        template.is_some_and(|it| quorate_kinds::same_template(it, &data["spec"]["template"]))
    };
    if let Some(same) = stored.iter().rev().find(is_same) {
        let changes = made_current(same, highest, workload);
        let (current, hash) = (same.metadata.name.clone(), hash_of(same).to_owned());
        return History { current, hash, changes: changes.into_iter().collect(), stored };
    }
    let (hash, name) = free_name(snapshot, workload, &data);
    let mut changes = adoptions(snapshot, workload, selector);
    if changes.is_empty() {
        changes.push(Change::Create(made(workload, &name, &hash, data, highest + 1)));
    }
    History { current: name, hash, changes, stored }
}

/// The writes that adopt the revisions of a former workload whose pods were kept. One of them may
/// have the workload's template: with another revision, all these pods would be replaced.
fn adoptions(snapshot: &Snapshot, workload: &Object, selector: &Selector) -> Vec<Change> {
    let namespace = workload.metadata.namespace.as_deref().unwrap_or_default();
    let found = snapshot.select_objects(&ControllerRevision::group_kind(), namespace, selector);
    let adoption = |revision: &Arc<Object>| {
        claim::change(claim::claim(workload, selector, revision), workload, revision)
    };
    found.iter().filter_map(adoption).collect()
}

impl History {
    /// The template with this hash; the workload's own if it is unknown.
    pub(crate) fn template(&self, workload: &Object, hash: &str) -> Value {
        let known = self.stored.iter().find(|one| hash_of(one) == hash);
        let template = known.and_then(|one| one.pointer("/data/spec/template").cloned());
        let mut template =
            template.or_else(|| workload.pointer("/spec/template").cloned()).unwrap_or(Value::Null);
        if let Some(fields) = template.as_object_mut() {
            fields.remove("$patch");
        }
        template
    }

    /// The name of the revision with this hash.
    pub(crate) fn name_of(&self, hash: &str) -> Option<&str> {
        let known = self.stored.iter().find(|one| hash_of(one) == hash)?;
        Some(&known.metadata.name)
    }

    /// The hash of the revision with this name.
    pub(crate) fn hash_of_name(&self, name: &str) -> Option<&str> {
        self.stored.iter().find(|one| one.metadata.name == name).map(|one| hash_of(one))
    }

    /// Deletes the oldest revisions beyond the limit that no pod uses.
    pub(crate) fn clean_up(&self, in_use: &BTreeSet<String>, limit: usize) -> Vec<Change> {
        let unused: Vec<&Arc<Object>> = self
            .stored
            .iter()
            .filter(|one| one.metadata.name != self.current && !in_use.contains(hash_of(one)))
            .collect();
        let surplus = unused.len().saturating_sub(limit);
        unused.into_iter().take(surplus).map(edit::deletion).collect()
    }
}

/// How many old revisions a workload keeps; ten by default, and all for a negative number, as in
/// Kubernetes.
pub(crate) fn limit(wanted: Option<i32>) -> usize {
    usize::try_from(wanted.unwrap_or(10)).unwrap_or(usize::MAX)
}

/// The hash in an object's labels. For the pods of stateful sets, it may follow the name of the set.
pub(crate) fn hash_of(object: &Object) -> &str {
    object.metadata.labels.get(HASH).and_then(|label| label.rsplit('-').next()).unwrap_or_default()
}

fn stored(snapshot: &Snapshot, owner: &Uid) -> Vec<Arc<Object>> {
    let owned = snapshot.owned_by::<ControllerRevision>(owner);
    let mut all: Vec<Arc<Object>> =
        owned.into_iter().map(|one: Typed<ControllerRevision>| one.object).collect();
    all.sort_by_key(|one| number(one));
    all
}

fn number(revision: &Object) -> i64 {
    field::number(revision, "/revision")
}

/// The patch that restores the workload's template.
fn data(workload: &Object) -> Value {
    let mut template = workload.pointer("/spec/template").cloned().unwrap_or_else(|| json!({}));
    edit::set(&mut template, &["$patch"], json!("replace"));
    json!({ "spec": { "template": template } })
}

/// A hash whose name is not in use.
fn free_name(snapshot: &Snapshot, workload: &Object, data: &Value) -> (String, String) {
    let taken = |name: &str| {
        let namespace = workload.metadata.namespace.clone();
        let key = quorate_types::ObjectKey { namespace, name: name.to_owned() };
        snapshot.object(&ControllerRevision::group_kind(), &key).is_some()
    };
    let mut draw = 0u32;
    loop {
        let value = if draw == 0 { data.clone() } else { json!([data, draw]) };
        let hash = canonical::short_name(canonical::hash(&value), HASH_LENGTH);
        let room: String = workload.metadata.name.chars().take(253 - HASH_LENGTH - 1).collect();
        let name = format!("{room}-{hash}");
        if !taken(&name) {
            return (hash, name);
        }
        draw += 1;
    }
}

fn made(workload: &Object, name: &str, hash: &str, data: Value, revision: i64) -> Object {
    let mut made = template::dependent::<ControllerRevision>(workload, name.to_owned());
    made.metadata.labels = field::decoded(workload.pointer("/spec/template/metadata/labels"));
    made.metadata.labels.insert(HASH.to_owned(), hash.to_owned());
    made.metadata.annotations.clone_from(&workload.metadata.annotations);
    made.metadata.annotations.remove(LAST_APPLIED);
    made.body = edit::fields(json!({ "data": data, "revision": revision }));
    made
}

/// The write that gives a revision the highest number and the workload's current change cause, as
/// replica sets of deployments have it; `None` if it has both.
fn made_current(revision: &Arc<Object>, highest: i64, workload: &Object) -> Option<Change> {
    let mut object = (**revision).clone();
    if number(revision) < highest {
        object.body.insert("revision".to_owned(), json!(highest + 1));
    }
    if let Some((name, cause)) = workload.metadata.annotations.get_key_value(CHANGE_CAUSE) {
        object.metadata.annotations.insert(name.clone(), cause.clone());
    }
    edit::update(revision, object)
}
