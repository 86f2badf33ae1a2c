//! The objects in its namespace that a pod needs on its node.

use super::claims;
use super::view::{self, Container, Volume};
use crate::{GroupKind, Object, ObjectKey};
use std::collections::BTreeSet;

const CONFIG_MAP: &str = "ConfigMap";
const SECRET: &str = "Secret";

/// The kind of an object, and its name if the field for it is set.
type Reference<'p> = (&'static str, Option<&'p str>);

/// The ConfigMaps, Secrets and claims that a pod references in its environment, its volumes and its
/// image pull secrets.
#[must_use]
pub fn references(pod: &Object) -> BTreeSet<(GroupKind, ObjectKey)> {
    let spec = view::spec(pod);
    let claims: Vec<_> = claims(pod).collect();
    let all = claims
        .iter()
        .map(|name| ("PersistentVolumeClaim", Some(&**name)))
        .chain(spec.image_pull_secrets().map(|secret| (SECRET, secret.name())))
        .chain(spec.volumes().flat_map(of_volume))
        .chain(spec.all_containers().flat_map(of_container));
    let named = all.filter_map(|(kind, name)| Some((kind, name.filter(|it| !it.is_empty())?)));
    // Many variables often come from one object, whose key is then made only once.
    let names: BTreeSet<(&str, &str)> = named.collect();
    let namespace = pod.metadata.namespace.as_deref().unwrap_or_default();
    let reference =
        |(kind, name)| (GroupKind::new("", kind), ObjectKey::namespaced(namespace, name));
    names.into_iter().map(reference).collect()
}

fn of_volume(volume: Volume<'_>) -> impl Iterator<Item = Reference<'_>> {
    let own = [
        (CONFIG_MAP, volume.config_map().name()),
        (SECRET, volume.secret().secret_name()),
        (SECRET, volume.csi().node_publish_secret_ref().name()),
        (SECRET, volume.cephfs().secret_ref().name()),
        (SECRET, volume.cinder().secret_ref().name()),
        (SECRET, volume.flex_volume().secret_ref().name()),
        (SECRET, volume.iscsi().secret_ref().name()),
        (SECRET, volume.rbd().secret_ref().name()),
        (SECRET, volume.scale_io().secret_ref().name()),
        (SECRET, volume.storageos().secret_ref().name()),
    ];
    let projected = volume.projected().sources().flat_map(|source| {
        [(CONFIG_MAP, source.config_map().name()), (SECRET, source.secret().name())]
    });
    own.into_iter().chain(projected)
}

fn of_container(container: Container<'_>) -> impl Iterator<Item = Reference<'_>> {
    let objects = container.env_from().flat_map(|source| {
        [(CONFIG_MAP, source.config_map_ref().name()), (SECRET, source.secret_ref().name())]
    });
    let keys = container.env().flat_map(|variable| {
        let source = variable.value_from();
        [(CONFIG_MAP, source.config_map_key_ref().name()), (SECRET, source.secret_key_ref().name())]
    });
    objects.chain(keys)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::pod::view::{Field, PodSpec};
    use crate::tests::object;
    use serde_json::{Value, json};

    /// Gives each reference in a sample its path as its name, and notes that with its kind.
    fn name_references(path: &str, value: &mut Value, named: &mut BTreeSet<String>) {
        if let Some(items) = value.as_array_mut() {
            return name_references(path, &mut items[0], named);
        }
        let field = path.rsplit('.').next().unwrap().to_lowercase();
        let kind = ["ConfigMap", "Secret", "PersistentVolumeClaim"]
            .into_iter()
            .find(|kind| field.contains(&kind.to_lowercase()));
        for (name, inner) in value.as_object_mut().into_iter().flatten() {
            if let Some(kind) = kind {
                *inner = json!(path);
                named.insert(format!("{kind} {path}"));
            } else {
                name_references(&format!("{path}.{name}"), inner, named);
            }
        }
    }

    #[test]
    fn every_declared_reference_of_every_volume_and_container_is_found() {
        let mut spec = PodSpec::sample();
        let mut expected = BTreeSet::new();
        name_references("spec", &mut spec, &mut expected);
        assert!(expected.contains("Secret spec.ephemeralContainers.env.valueFrom.secretKeyRef"));
        let found = references(&object("v1", "Pod", json!({ "spec": spec })));
        let found = found.iter().map(|(kind, key)| format!("{} {}", kind.kind, key.name));
        assert_eq!(found.collect::<BTreeSet<_>>(), expected);
    }

    #[test]
    fn all_objects_that_a_pod_needs_are_found_wherever_they_are_named() {
        let pod = json!({
            "apiVersion": "v1", "kind": "Pod", "metadata": { "name": "web", "namespace": "shop" },
            "spec": {
                "imagePullSecrets": [{ "name": "pull" }],
                "volumes": [
                    { "name": "a", "configMap": { "name": "files" } },
                    { "name": "b", "secret": { "secretName": "keys" } },
                    { "name": "c", "projected": { "sources": [{ "secret": { "name": "more" } }] } },
                    { "name": "d", "emptyDir": {} },
                    { "name": "e", "persistentVolumeClaim": { "claimName": "data" } },
                    { "name": "f", "ephemeral": { "volumeClaimTemplate": {} } },
                ],
                "initContainers": [{ "name": "i", "envFrom": [{ "secretRef": { "name": "env" } }] }],
                "containers": [{ "name": "m", "env": [
                    { "name": "A", "value": "secret" },
                    { "name": "B", "valueFrom": { "configMapKeyRef": { "name": "one", "key": "k" } } },
                ] }],
            },
        });
        let named = references(&Object::from_value(pod).unwrap());
        let names: Vec<String> =
            named.iter().map(|(kind, key)| format!("{} {key}", kind.kind)).collect();
        assert_eq!(
            names,
            [
                "ConfigMap shop/files",
                "ConfigMap shop/one",
                "PersistentVolumeClaim shop/data",
                "PersistentVolumeClaim shop/web-f",
                "Secret shop/env",
                "Secret shop/keys",
                "Secret shop/more",
                "Secret shop/pull",
            ]
        );
    }
}
