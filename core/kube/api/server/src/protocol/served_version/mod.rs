//! API versions other than the one in which a kind is stored.
//!
//! Their paths lead to the stored kind: objects from clients are converted to the stored version, and
//! responses back. Versions of the current Kubernetes release are listed in discovery and OpenAPI; versions
//! that only older clients use are served but not listed. Kinds of CustomResourceDefinitions are served in
//! every version that their definition serves, and are written in that version: see [`KindInfo::in_version`].

mod autoscaler;
mod event;

use quorate_resources::{KindInfo, Registry, canonical};
use serde_json::{Value, json};
use std::borrow::Cow;
use std::sync::Arc;

type Text = Cow<'static, str>;

/// A kind in an API version other than the stored one.
#[derive(Clone, Debug)]
pub(crate) struct ServedVersion {
    pub(crate) group: Text,
    pub(crate) version: Text,
    pub(crate) plural: Text,
    /// Group and version in which it is stored.
    pub(crate) stored: (Text, Text),
    /// Whether it is listed in discovery and OpenAPI.
    pub(crate) listed: bool,
    /// The kind in this version, if it comes from a definition.
    defined: Option<Arc<KindInfo>>,
    to_stored: fn(&mut Value),
    to_served: fn(&mut Value),
}

/// For kinds whose fields are the same in both versions.
fn same(_: &mut Value) {}

const fn unlisted(
    group: &'static str,
    version: &'static str,
    plural: &'static str,
    stored: &'static str,
) -> ServedVersion {
    ServedVersion {
        group: Cow::Borrowed(group),
        version: Cow::Borrowed(version),
        plural: Cow::Borrowed(plural),
        stored: (Cow::Borrowed(group), Cow::Borrowed(stored)),
        listed: false,
        defined: None,
        to_stored: same,
        to_served: same,
    }
}

/// A further version of a kind from a CustomResourceDefinition.
fn defined(info: &KindInfo, version: &str) -> ServedVersion {
    ServedVersion {
        group: Cow::Owned(info.group.clone()),
        version: Cow::Owned(version.to_owned()),
        plural: Cow::Owned(info.plural.clone()),
        stored: (Cow::Owned(info.group.clone()), Cow::Owned(info.version.clone())),
        listed: true,
        defined: info.further(version).cloned(),
        to_stored: same,
        to_served: same,
    }
}

static VERSIONS: &[ServedVersion] = &[
    ServedVersion {
        group: Cow::Borrowed("autoscaling"),
        version: Cow::Borrowed("v1"),
        plural: Cow::Borrowed("horizontalpodautoscalers"),
        stored: (Cow::Borrowed("autoscaling"), Cow::Borrowed("v2")),
        listed: true,
        defined: None,
        to_stored: autoscaler::to_stored,
        to_served: autoscaler::to_served,
    },
    ServedVersion {
        group: Cow::Borrowed("events.k8s.io"),
        version: Cow::Borrowed("v1"),
        plural: Cow::Borrowed("events"),
        stored: (Cow::Borrowed(""), Cow::Borrowed("v1")),
        listed: true,
        defined: None,
        to_stored: event::to_stored,
        to_served: event::to_served,
    },
    // kubectl 1.20 uses this version without checking whether it is listed.
    unlisted("autoscaling", "v2beta2", "horizontalpodautoscalers", "v2"),
    unlisted("batch", "v1beta1", "cronjobs", "v1"),
    unlisted("discovery.k8s.io", "v1beta1", "endpointslices", "v1"),
    unlisted("policy", "v1beta1", "poddisruptionbudgets", "v1"),
];

/// The other version of a kind with this group, version and plural name.
pub(crate) fn find(
    registry: &Registry,
    group: &str,
    version: &str,
    plural: &str,
) -> Option<ServedVersion> {
    let is =
        |it: &&ServedVersion| it.group == group && it.version == version && it.plural == plural;
    VERSIONS.iter().find(is).cloned().or_else(|| {
        let info = registry.by_resource(group, plural).filter(|info| info.is_served_in(version))?;
        Some(defined(info, version))
    })
}

/// Each group and version that discovery lists a kind in, with the kind as it is stored.
pub(crate) fn listed(registry: &Registry) -> impl Iterator<Item = (&str, &str, &KindInfo)> {
    let own = registry
        .kinds()
        .flat_map(|info| info.served_versions().map(move |version| (&*info.group, version, info)));
    let converted = VERSIONS.iter().filter(|it| it.listed).filter_map(|it| {
        Some((&*it.group, &*it.version, registry.by_resource(&it.stored.0, &it.plural)?))
    });
    own.chain(converted)
}

impl ServedVersion {
    /// Its `apiVersion`.
    pub(crate) fn api_version(&self) -> String {
        format!("{}/{}", self.group, self.version)
    }

    fn stored_version(&self) -> String {
        match (&*self.stored.0, &*self.stored.1) {
            ("", version) => version.to_owned(),
            (group, version) => format!("{group}/{version}"),
        }
    }

    /// Converts an object from a client to the stored version. An object with another `apiVersion` is
    /// unchanged, and is rejected because of that.
    pub(crate) fn to_stored(&self, object: &mut Value) {
        let own = self.api_version();
        let given = object.get("apiVersion").and_then(Value::as_str).unwrap_or_default();
        if !object.is_object() || !(given.is_empty() || given == own) {
            return;
        }
        (self.to_stored)(object);
        object["apiVersion"] = json!(self.stored_version());
    }

    /// Converts a stored object to this version.
    pub(crate) fn to_served(&self, object: &mut Value) {
        (self.to_served)(object);
        object["apiVersion"] = json!(self.api_version());
        match &self.defined {
            Some(kind) => kind.prune_json(object),
            None => canonical::canonicalize_value(object),
        }
    }

    /// Converts the path of a field in a selector to the stored version.
    pub(crate) fn to_stored_path(&self, path: &mut String) {
        if self.group == "events.k8s.io" {
            event::to_stored_path(path);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_version_leads_to_a_stored_kind() {
        let registry = quorate_kinds::registry();
        for served in VERSIONS {
            let (group, version) = &served.stored;
            assert!(registry.by_plural(group, version, &served.plural).is_some(), "{served:?}");
            let taken = registry.by_plural(&served.group, &served.version, &served.plural);
            assert!(taken.is_none(), "{served:?}");
        }
    }

    #[test]
    fn another_version_than_that_of_the_path_is_left_for_refusal() {
        let registry = quorate_kinds::registry();
        let served = find(&registry, "batch", "v1beta1", "cronjobs").unwrap();
        let raised = |version: &str| {
            let mut object = json!({ "apiVersion": version, "kind": "CronJob" });
            served.to_stored(&mut object);
            object["apiVersion"].as_str().unwrap().to_owned()
        };
        assert_eq!(raised("batch/v1beta1"), "batch/v1");
        assert_eq!(raised(""), "batch/v1");
        assert_eq!(raised("apps/v1"), "apps/v1");
    }
}
