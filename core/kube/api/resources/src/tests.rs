//! What the unit tests share.

use crate::object::split_api_version;
use crate::{KindInfo, Object, Objects, Registry};
use quorate_seams::Seams;
use quorate_store::MemoryStore;
use serde_json::{Value, json};

/// An empty store for kinds without rules, by `apiVersion` and name. Only pods are namespaced.
pub(crate) fn objects_of(api_version: &str, kinds: &[&str]) -> Objects {
    let (mut registry, seams) = (Registry::new(), Seams::system());
    let (group, version) = split_api_version(api_version);
    for &kind in kinds {
        let (plural, namespaced) = (kind.to_lowercase() + "s", kind == "Pod");
        let [group, version, kind] = [group, version, kind].map(str::to_owned);
        let info = KindInfo { group, version, kind, plural, namespaced, ..KindInfo::plain() };
        registry.register(info).unwrap();
    }
    Objects::new(MemoryStore::new(seams.clock.clone()), registry.into(), seams)
}

pub(crate) fn object(api_version: &str, kind: &str, mut rest: Value) -> Object {
    (rest["apiVersion"], rest["kind"]) = (json!(api_version), json!(kind));
    Object::from_value(rest).unwrap()
}

/// The definition of the cluster-scoped kind `Site`. The first version is stored.
pub(crate) fn site_definition(versions: &[&str], schema: &Value) -> Object {
    let version = |name: &&str| {
        json!({ "name": name, "served": true, "storage": *name == versions[0],
            "schema": { "openAPIV3Schema": schema } })
    };
    let spec = json!({ "group": "example.com", "scope": "Cluster",
        "names": { "plural": "sites", "kind": "Site" },
        "versions": Value::from_iter(versions.iter().map(version)) });
    let rest = json!({ "metadata": { "name": "sites.example.com" }, "spec": spec });
    object("apiextensions.k8s.io/v1", "CustomResourceDefinition", rest)
}
