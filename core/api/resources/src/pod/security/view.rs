//! The parts of a pod that the rules check.

use crate::Object;
use crate::object::split_api_version;
use serde_json::Value;

/// A pod, or the template from which a workload makes pods.
#[derive(Clone, Debug)]
pub struct PodView<'o> {
    spec: &'o Value,
    annotations: Annotations<'o>,
    /// The pod's security context; null if it has none.
    pub(super) context: &'o Value,
    /// All containers, including init and ephemeral ones, because nearly every rule is about each of them.
    pub(super) containers: Vec<Container<'o>>,
}

/// A container.
#[derive(Clone, Copy, Debug)]
pub(super) struct Container<'o> {
    pub(super) fields: &'o Value,
    /// Its security context; null if it has none.
    pub(super) context: &'o Value,
}

/// Annotations of an object, or of a template within one.
#[derive(Clone, Copy, Debug)]
enum Annotations<'o> {
    Object(&'o Object),
    Template(&'o Value),
}

impl<'o> PodView<'o> {
    /// The pod that an object is, or that its template describes; `None` for other kinds, or
    /// without a template.
    #[must_use]
    pub fn of(object: &'o Object) -> Option<Self> {
        let template = match (split_api_version(&object.api_version).0, object.kind.as_str()) {
            ("", "Pod") => {
                return Some(Self::new(object.body.get("spec")?, Annotations::Object(object)));
            }
            ("", "PodTemplate") => "/template",
            ("batch", "CronJob") => "/spec/jobTemplate/spec/template",
            ("", "ReplicationController")
            | ("apps", "DaemonSet" | "Deployment" | "ReplicaSet" | "StatefulSet")
            | ("batch", "Job") => "/spec/template",
            _ => return None,
        };
        let template = object.pointer(template)?;
        Some(Self::new(template.get("spec")?, Annotations::Template(template)))
    }

    fn new(spec: &'o Value, annotations: Annotations<'o>) -> Self {
        let lists = ["initContainers", "containers", "ephemeralContainers"].into_iter();
        let all = lists.filter_map(|list| spec[list].as_array()).flatten();
        let containers =
            all.map(|fields| Container { fields, context: &fields["securityContext"] });
        let containers = containers.collect();
        Self { spec, annotations, context: &spec["securityContext"], containers }
    }

    /// A field of the specification; null if it is missing.
    pub(super) fn field(&self, name: &str) -> &'o Value {
        &self.spec[name]
    }

    pub(super) fn runtime_class(&self) -> Option<&'o str> {
        match self.annotations {
            Annotations::Object(pod) => crate::pod::runtime_class(pod),
            Annotations::Template(_) => self.spec["runtimeClassName"].as_str(),
        }
    }

    /// The items of a list in the specification.
    pub(super) fn list(&self, name: &str) -> impl Iterator<Item = &'o Value> + use<'o> {
        self.spec[name].as_array().into_iter().flatten()
    }

    /// The annotations whose names begin with a prefix.
    pub(super) fn annotations(&self, prefix: &str) -> Vec<(&'o str, &'o str)> {
        match self.annotations {
            Annotations::Object(object) => {
                let all = object.metadata.annotations.iter();
                let found = all.filter(|(name, _)| name.starts_with(prefix));
                found.map(|(name, value)| (name.as_str(), value.as_str())).collect()
            }
            Annotations::Template(template) => {
                let all = template["metadata"]["annotations"].as_object().into_iter().flatten();
                let found = all.filter(|(name, _)| name.starts_with(prefix));
                found.filter_map(|(name, value)| Some((name.as_str(), value.as_str()?))).collect()
            }
        }
    }

    /// Whether it can run only on Windows nodes, to which some rules do not apply.
    pub(super) fn is_windows(&self) -> bool {
        self.spec["os"]["name"] == "windows"
    }
}
