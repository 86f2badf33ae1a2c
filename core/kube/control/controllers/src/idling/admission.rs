//! Keeps the controller's annotations when a client replaces all annotations of an object, as
//! `kubectl replace` and `kubectl rollout undo` do. An empty value removes one.

use super::replicas;
use quorate_kinds::idling::{ANNOTATION, PREVIOUS_REPLICAS};
use quorate_macros::async_impl;
use quorate_resources::{Admission, AdmissionRule, Claims, Error, Object, Objects, Operation};
use quorate_seams::bug;

/// The admission plugin.
#[derive(Debug)]
pub(crate) struct IdlingState;

#[async_impl]
impl Admission for IdlingState {
    fn name(&self) -> &'static str {
        "IdlingState"
    }

    fn admission_rules(&self) -> Option<Vec<AdmissionRule<'static>>> {
        Some(vec![AdmissionRule::Update("Service"), AdmissionRule::Update("Deployment")])
    }

    async fn admit(
        &self,
        _objects: &Objects,
        operation: Operation,
        object: &mut Object,
        old: Option<&Object>,
    ) -> Result<Claims, Error> {
        if let Some(old) = old.filter(|_| operation == Operation::Update) {
            match (object.api_version.as_str(), object.kind.as_str()) {
                ("v1", "Service") => keep(object, old, ANNOTATION),
                ("apps/v1", "Deployment") => admit_deployment(object, old),
                _ => {}
            }
        }
        Ok(Claims::default())
    }
}

fn admit_deployment(new: &mut Object, old: &Object) {
    if replicas(new) > 0 && !super::is_asleep(old) {
        // A manifest that was exported during a sleep must not stop the pods that run now.
        new.metadata.annotations.remove(PREVIOUS_REPLICAS);
    } else if !is_kept_at_zero(new, old) && !bug("updates-lose-the-idling-state") {
        keep(new, old, PREVIOUS_REPLICAS);
    }
}

/// Whether the user removes this annotation alone, so that no connection wakes the Deployment.
fn is_kept_at_zero(new: &Object, old: &Object) -> bool {
    let others = old.metadata.annotations.iter().filter(|(name, _)| *name != PREVIOUS_REPLICAS);
    replicas(new) == 0
        && others.eq(&new.metadata.annotations)
        && new.body.get("spec") == old.body.get("spec")
}

fn keep(new: &mut Object, old: &Object, name: &str) {
    let annotations = &mut new.metadata.annotations;
    let value = annotations.remove(name).or_else(|| old.metadata.annotations.get(name).cloned());
    annotations.extend(value.filter(|it| !it.is_empty()).map(|it| (name.to_owned(), it)));
}

/// Sets one of these annotations, or has the plugin remove it.
pub(super) fn annotate(object: &mut Object, name: &str, value: Option<String>) {
    let annotations = &mut object.metadata.annotations;
    if value.is_some() || annotations.contains_key(name) {
        annotations.insert(name.to_owned(), value.unwrap_or_default());
    }
}
