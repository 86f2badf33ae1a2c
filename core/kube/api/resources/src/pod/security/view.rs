//! The parts of a pod that the rules check.

use crate::Object;
use crate::object::split_api_version;
use crate::pod::view::{
    self, Entries, PodSecurityContext, PodSpec, PodTemplateSpec, SecurityContext,
};

/// A pod, or the template from which a workload makes pods.
#[derive(Clone, Debug)]
pub struct PodView<'o> {
    pub(super) spec: PodSpec<'o>,
    annotations: Annotations<'o>,
    pub(super) context: PodSecurityContext<'o>,
    /// All containers, including init and ephemeral ones, because nearly every rule is about each of them.
    pub(super) containers: Vec<Container<'o>>,
}

/// A container, with the security context that most rules look at.
#[derive(Clone, Copy, Debug)]
pub(super) struct Container<'o> {
    pub(super) fields: view::Container<'o>,
    pub(super) context: SecurityContext<'o>,
}

/// Annotations of an object, or of a template within one.
#[derive(Clone, Copy, Debug)]
enum Annotations<'o> {
    Object(&'o Object),
    Template(Entries<'o>),
}

impl<'o> PodView<'o> {
    /// The pod that an object is, or that its template describes; `None` for other kinds, or
    /// without a template.
    #[must_use]
    pub fn of(object: &'o Object) -> Option<Self> {
        let template = match (split_api_version(&object.api_version).0, object.kind.as_str()) {
            ("", "Pod") => return Self::new(view::spec(object), Annotations::Object(object)),
            ("", "PodTemplate") => "/template",
            ("batch", "CronJob") => "/spec/jobTemplate/spec/template",
            ("", "ReplicationController")
            | ("apps", "DaemonSet" | "Deployment" | "ReplicaSet" | "StatefulSet")
            | ("batch", "Job") => "/spec/template",
            _ => return None,
        };
        let template = PodTemplateSpec::new(object.pointer(template)?);
        Self::new(template.spec(), Annotations::Template(template.metadata().annotations()))
    }

    fn new(spec: PodSpec<'o>, annotations: Annotations<'o>) -> Option<Self> {
        if !spec.is_set() {
            return None;
        }
        let all = spec.all_containers();
        let containers = all.map(|fields| Container { fields, context: fields.security_context() });
        let containers = containers.collect();
        Some(Self { spec, annotations, context: spec.security_context(), containers })
    }

    pub(super) fn runtime_class(&self) -> Option<&'o str> {
        match self.annotations {
            Annotations::Object(pod) => crate::pod::runtime_class(pod),
            Annotations::Template(_) => self.spec.runtime_class_name(),
        }
    }

    /// The annotations whose names begin with a prefix.
    pub(super) fn annotations(&self, prefix: &str) -> Vec<(&'o str, &'o str)> {
        match self.annotations {
            Annotations::Object(object) => {
                let all = object.metadata.annotations.iter();
                let found = all.filter(|(name, _)| name.starts_with(prefix));
                found.map(|(name, value)| (name.as_str(), value.as_str())).collect()
            }
            Annotations::Template(all) => {
                let found = all.iter().filter(|(name, _)| name.starts_with(prefix));
                found.filter_map(|(name, value)| Some((name, value.as_str()?))).collect()
            }
        }
    }

    /// Whether it can run only on Windows nodes, to which some rules do not apply.
    pub(super) fn is_windows(&self) -> bool {
        self.spec.os().name() == Some("windows")
    }
}
