//! Matching rules for selectors and claims: objects by their labels, and volumes for claims. Pure.
//!
//! The scheduler and the controllers both bind volumes to claims. They share these rules, so that neither undoes what
//! the other has done.

use crate::{LabelSelector, PersistentVolume, PersistentVolumeClaim, QuantityText};
use quorate_resources::{Object, Typed};
use quorate_types::{Quantity, Selector, SelectorError, Uid};
use serde_json::Value;
use std::collections::BTreeMap;

/// The annotation that named the class of claims and volumes before they had a field for it.
const CLASS_ANNOTATION: &str = "volume.beta.kubernetes.io/storage-class";

/// The requirements of a label selector. A selector without requirements matches everything.
///
/// # Errors
/// An operator is unknown or does not fit its values. Validation rejects such selectors.
pub fn label_selector(spec: &LabelSelector) -> Result<Selector, SelectorError> {
    let labels = spec.match_labels.iter().flatten();
    let exact = Selector::from_labels(labels.map(|(key, value)| (key.as_str(), value.as_str())));
    spec.match_expressions.iter().flatten().try_fold(exact, |selector, one| {
        selector.and_expression(&one.key, &one.operator, one.values.as_deref().unwrap_or_default())
    })
}

/// The storage class that a claim or volume names; `None` if neither field nor annotation is set.
/// An empty name in a claim requests a volume without a class.
#[must_use]
pub fn storage_class(object: &Object) -> Option<&str> {
    let annotation = object.metadata.annotations.get(CLASS_ANNOTATION).map(String::as_str);
    annotation.or_else(|| object.pointer("/spec/storageClassName")?.as_str())
}

/// The requested size of a claim.
#[must_use]
pub fn claimed_storage(claim: &PersistentVolumeClaim) -> Quantity {
    let resources = claim.spec.as_ref().and_then(|spec| spec.resources.as_ref());
    storage(resources.and_then(|resources| resources.requests.as_ref()))
}

/// The capacity of a volume.
#[must_use]
pub fn volume_capacity(volume: &PersistentVolume) -> Quantity {
    storage(volume.spec.as_ref().and_then(|spec| spec.capacity.as_ref()))
}

/// Whether a volume refers to a claim: it is bound to that claim or reserved for it.
#[must_use]
pub fn is_volume_reserved(volume: &PersistentVolume) -> bool {
    volume.spec.as_ref().is_some_and(|spec| spec.claim_ref.is_some())
}

/// Whether a volume is neither bound to another claim nor reserved for one.
#[must_use]
pub fn is_volume_free_for(
    claim: &Typed<PersistentVolumeClaim>,
    volume: &Typed<PersistentVolume>,
) -> bool {
    let metadata = claim.metadata();
    let Some(kept) = volume.spec.as_ref().and_then(|spec| spec.claim_ref.as_ref()) else {
        return !volume.metadata().is_deleting();
    };
    let uid = metadata.uid.as_ref().map(Uid::as_str);
    kept.name.as_deref() == Some(metadata.name.as_str())
        && kept.namespace == metadata.namespace
        && kept.uid.as_deref().is_none_or(|kept| kept.is_empty() || Some(kept) == uid)
}

/// Whether a claim can be bound to a volume: the volume is free, large enough, and of the same
/// class, modes and labels. For a volume that is reserved for the claim, class, access modes and
/// labels are not compared. Only such a volume fits a claim with a data source.
#[must_use]
pub fn volume_fits(claim: &Typed<PersistentVolumeClaim>, volume: &Typed<PersistentVolume>) -> bool {
    if volume.metadata().is_deleting() || !is_volume_free_for(claim, volume) {
        return false;
    }
    if is_volume_reserved(volume) {
        return claimed_storage(claim) <= volume_capacity(volume)
            && mode(&claim.object) == mode(&volume.object);
    }
    // A volume that merely happens to be free does not have the data that the claim asks for.
    if claim
        .spec
        .as_ref()
        .is_some_and(|spec| spec.data_source.is_some() || spec.data_source_ref.is_some())
    {
        return false;
    }
    let selector = claim.spec.as_ref().and_then(|spec| spec.selector.as_ref());
    let selected = selector.is_none_or(|selector| {
        let labels = &volume.metadata().labels;
        label_selector(selector).is_ok_and(|selector| selector.matches_map(labels))
    });
    selected && volume_mismatch(claim, volume).is_none()
}

/// Why a claim cannot be bound to a volume, even if it names the volume; in Kubernetes' words.
#[must_use]
pub fn volume_mismatch(
    claim: &Typed<PersistentVolumeClaim>,
    volume: &Typed<PersistentVolume>,
) -> Option<&'static str> {
    let (Some(wanted), Some(offered)) = (&claim.spec, &volume.spec) else { return Some("no spec") };
    let modes = offered.access_modes.as_deref().unwrap_or_default();
    if claimed_storage(claim) > volume_capacity(volume) {
        Some("requested PV is too small")
    } else if class(&claim.object) != class(&volume.object) {
        Some("storageClassName does not match")
    } else if mode(&claim.object) != mode(&volume.object) {
        Some("incompatible volumeMode")
    } else if !wanted.access_modes.iter().flatten().all(|mode| modes.contains(mode)) {
        Some("incompatible accessMode")
    } else {
        None
    }
}

/// Sort key for volumes that fit: first the one reserved for the claim, then the smallest.
#[must_use]
pub fn volume_preference(volume: &Typed<PersistentVolume>) -> (bool, Quantity, String) {
    (!is_volume_reserved(volume), volume_capacity(volume), volume.metadata().name.clone())
}

fn class(object: &Object) -> &str {
    storage_class(object).unwrap_or_default()
}

fn mode(object: &Object) -> &str {
    let mode = object.pointer("/spec/volumeMode").and_then(Value::as_str);
    mode.filter(|mode| !mode.is_empty()).unwrap_or("Filesystem")
}

fn storage(amounts: Option<&BTreeMap<String, QuantityText>>) -> Quantity {
    let text = amounts.and_then(|amounts| amounts.get("storage"));
    text.and_then(|text| text.0.parse().ok()).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn object<K: quorate_resources::Kind>(kind: &str, metadata: &Value, spec: Value) -> Typed<K> {
        let mut object = json!({ "apiVersion": "v1", "kind": kind, "metadata": metadata });
        object["spec"] = spec;
        Typed::decode(Object::from_value(object).unwrap()).unwrap()
    }

    fn claim(changes: &[(&str, Value)]) -> Typed<PersistentVolumeClaim> {
        let mut spec = json!({ "storageClassName": "disk", "accessModes": ["ReadWriteOnce"],
            "resources": { "requests": { "storage": "5Gi" } } });
        changes.iter().for_each(|(field, value)| spec[*field] = value.clone());
        let metadata = json!({ "name": "data", "namespace": "shop", "uid": "u1" });
        object("PersistentVolumeClaim", &metadata, spec)
    }

    fn volume(changes: &[(&str, Value)]) -> Typed<PersistentVolume> {
        let mut spec = json!({ "storageClassName": "disk", "volumeMode": "Filesystem",
            "accessModes": ["ReadWriteOnce", "ReadOnlyMany"], "capacity": { "storage": "5Gi" } });
        changes.iter().for_each(|(field, value)| spec[*field] = value.clone());
        object("PersistentVolume", &json!({ "name": "v", "labels": { "tier": "fast" } }), spec)
    }

    #[test]
    fn a_claim_is_bound_as_the_table_says() {
        let reserved = |name: &str, uid: &str| {
            ("claimRef", json!({ "namespace": "shop", "name": name, "uid": uid }))
        };
        let selects = |tier: &str| ("selector", json!({ "matchLabels": { "tier": tier } }));
        let other_class = ("storageClassName", json!("tape"));
        let small = ("capacity", json!({ "storage": "1Gi" }));
        let table = [
            ("alike", vec![], vec![], true),
            ("too small", vec![], vec![small.clone()], false),
            ("another class", vec![], vec![other_class.clone()], false),
            ("a block device", vec![("volumeMode", json!("Block"))], vec![], false),
            ("another access mode", vec![("accessModes", json!(["ReadWriteMany"]))], vec![], false),
            ("its labels", vec![selects("fast")], vec![], true),
            ("other labels", vec![selects("slow")], vec![], false),
            ("an empty selector", vec![("selector", json!({}))], vec![], true),
            ("somebody else's", vec![], vec![reserved("other", "")], false),
            ("its namesake's", vec![], vec![reserved("data", "u0")], false),
            ("reserved, of any class", vec![], vec![reserved("data", ""), other_class], true),
            ("reserved, but too small", vec![], vec![reserved("data", "u1"), small], false),
        ];
        for (what, asked, offered, fits) in table {
            assert_eq!(volume_fits(&claim(&asked), &volume(&offered)), fits, "{what}");
        }
    }

    #[test]
    fn a_selector_has_all_of_its_requirements() {
        let selector = |value: Value| label_selector(&serde_json::from_value(value).unwrap());
        let labels = BTreeMap::from([("app".to_owned(), "web".to_owned())]);
        let rule = |operator: &str| {
            json!({ "matchLabels": { "app": "web" },
            "matchExpressions": [{ "key": "tier", "operator": operator }] })
        };
        assert!(selector(json!({})).unwrap().matches_map(&labels));
        assert!(selector(rule("DoesNotExist")).unwrap().matches_map(&labels));
        assert!(!selector(rule("Exists")).unwrap().matches_map(&labels));
        assert!(selector(rule("Near")).is_err());
    }
}
