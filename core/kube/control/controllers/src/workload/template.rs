//! Creates the dependents of an object, most of them from templates.

use crate::objects::field;
use quorate_kinds::Pod;
use quorate_resources::{Kind, Object};
use quorate_types::ObjectKey;
use serde_json::{Value, json};

/// The name of a pod is also a host name of at most 63 characters, of which the random suffix takes
/// five.
const MAX_NAME_PREFIX: usize = 58;

/// A pod from the owner's template. Its name gets a random suffix.
pub(crate) fn pod(owner: &Object) -> Object {
    let mut pod = of(owner, owner.pointer("/spec/template").unwrap_or(&Value::Null));
    pod.metadata.generate_name = Some(prefix(&format!("{}-", owner.metadata.name)));
    pod
}

/// Shortens a text, so that a random suffix can follow.
pub(crate) fn prefix(text: &str) -> String {
    text.get(..MAX_NAME_PREFIX).map_or(text, |cut| cut).to_owned()
}

/// A pod from a current or former template of the owner, without a name.
pub(crate) fn of(owner: &Object, template: &Value) -> Object {
    let mut pod = instance::<Pod>(owner, String::new(), template);
    pod.metadata.finalizers = field::decoded(template.pointer("/metadata/finalizers"));
    pod
}

/// A dependent with the labels, annotations and spec of a template.
pub(crate) fn instance<K: Kind>(owner: &Object, name: String, template: &Value) -> Object {
    let mut object = dependent::<K>(owner, name);
    object.metadata.labels = field::decoded(template.pointer("/metadata/labels"));
    object.metadata.annotations = field::decoded(template.pointer("/metadata/annotations"));
    let spec = template.get("spec").cloned().unwrap_or_else(|| json!({}));
    object.body.insert("spec".to_owned(), spec);
    object
}

/// An empty object in the owner's namespace, which the owner controls.
pub(crate) fn dependent<K: Kind>(owner: &Object, name: String) -> Object {
    let namespace = owner.metadata.namespace.clone();
    let mut object = Object::new::<K>(ObjectKey { namespace, name });
    object.metadata.owner_references = vec![owner.owner_reference()];
    object
}
