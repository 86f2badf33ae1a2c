//! Default classes, for objects that name none.

use quorate_resources::Object;
use std::borrow::Borrow;
use std::cmp::Reverse;

/// Whether a class is marked as the default one by an annotation.
pub(crate) fn is_marked(class: &Object, annotation: &str) -> bool {
    class.metadata.annotations.get(annotation).is_some_and(|text| text == "true")
}

/// The name of the default class. If several are marked, the newest one counts, as in Kubernetes.
pub(crate) fn name<O: Borrow<Object>>(
    classes: impl Iterator<Item = O>,
    annotation: &str,
) -> Option<String> {
    let age = |class: &O| {
        let class: &Object = class.borrow();
        (Reverse(class.metadata.creation_timestamp.clone()), class.metadata.name.clone())
    };
    let newest = classes.filter(|class| is_marked(class.borrow(), annotation)).min_by_key(age)?;
    let newest: &Object = newest.borrow();
    Some(newest.metadata.name.clone())
}
