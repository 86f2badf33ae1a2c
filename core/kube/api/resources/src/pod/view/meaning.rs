//! What several fields mean together, and what their values mean.

use super::{
    CommonSecurityContext, Container, ContainerStatus, Entries, Field, Items, PodCondition,
    PodSecurityContext, PodSpec, PodStatus, ResourceRequirements, SecurityContext, Volume,
};
use serde_json::{Map, Value};

/// A list of containers that have resources. Ephemeral containers have none.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ContainerList {
    /// `containers`.
    Containers,
    /// `initContainers`.
    InitContainers,
}

impl ContainerList {
    /// Both lists.
    pub const ALL: [Self; 2] = [Self::Containers, Self::InitContainers];

    /// The containers, from the fields of a pod's `spec`.
    pub(crate) fn among(self, spec: &Map<String, Value>) -> Items<'_, Container<'_>> {
        Field::read(spec.get(self.field()).unwrap_or(&Value::Null))
    }

    pub(super) fn field(self) -> &'static str {
        match self {
            Self::Containers => "containers",
            Self::InitContainers => "initContainers",
        }
    }
}

/// One of the two lists of amounts in `resources`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ResourceList {
    /// `requests`.
    Requests,
    /// `limits`.
    Limits,
}

impl ResourceList {
    /// Both lists.
    pub const ALL: [Self; 2] = [Self::Requests, Self::Limits];

    pub(super) fn field(self) -> &'static str {
        match self {
            Self::Requests => "requests",
            Self::Limits => "limits",
        }
    }
}

impl<'a> PodSpec<'a> {
    /// The init, ordinary and ephemeral containers, in this order.
    #[inline]
    pub fn all_containers(self) -> impl Iterator<Item = Container<'a>> {
        self.init_containers().chain(self.containers()).chain(self.ephemeral_containers())
    }

    /// The containers of one list.
    #[inline]
    #[must_use]
    pub fn containers_of(self, list: ContainerList) -> Items<'a, Container<'a>> {
        match list {
            ContainerList::Containers => self.containers(),
            ContainerList::InitContainers => self.init_containers(),
        }
    }

    /// The node to which the pod is bound; `None` if `nodeName` is missing or empty.
    #[inline]
    #[must_use]
    pub fn bound_node(self) -> Option<&'a str> {
        self.node_name().filter(|name| !name.is_empty())
    }

    /// Whether two specifications differ at most in `nodeName`.
    #[inline]
    #[must_use]
    pub fn equals_but_for_node(self, other: PodSpec<'_>) -> bool {
        fn others(spec: &Value) -> impl Iterator<Item = (&String, &Value)> {
            spec.as_object().into_iter().flatten().filter(|(name, _)| *name != "nodeName")
        }
        others(self.0).eq(others(other.0))
    }
}

impl Container<'_> {
    /// Whether an init container keeps running beside the ordinary ones.
    #[inline]
    #[must_use]
    pub fn is_sidecar(self) -> bool {
        self.restart_policy() == Some("Always")
    }
}

impl<'a> ResourceRequirements<'a> {
    /// The requests or the limits.
    #[inline]
    #[must_use]
    pub fn list(self, list: ResourceList) -> Entries<'a> {
        match list {
            ResourceList::Requests => self.requests(),
            ResourceList::Limits => self.limits(),
        }
    }
}

impl<'a> PodSecurityContext<'a> {
    /// The fields that are defaults for those of the containers.
    #[inline]
    #[must_use]
    pub fn common(self) -> CommonSecurityContext<'a> {
        CommonSecurityContext(self.0)
    }
}

impl<'a> SecurityContext<'a> {
    /// The fields that override those of the pod.
    #[inline]
    #[must_use]
    pub fn common(self) -> CommonSecurityContext<'a> {
        CommonSecurityContext(self.0)
    }
}

impl<'a> Volume<'a> {
    /// The field names of the sources that are set, declared here or not, such as `nfs`. A valid volume has one.
    pub fn source_names(self) -> impl Iterator<Item = &'a str> {
        let fields = self.0.as_object().into_iter().flatten();
        fields.filter(|(_, source)| source.is_object()).map(|(name, _)| name.as_str())
    }
}

impl<'a> PodStatus<'a> {
    /// Whether the phase is terminal: all containers have ended, and none will be restarted.
    #[inline]
    #[must_use]
    pub fn has_ended(self) -> bool {
        matches!(self.phase(), Some("Succeeded" | "Failed"))
    }

    /// The first condition of a type.
    #[inline]
    #[must_use]
    pub fn condition(self, type_: &str) -> Option<PodCondition<'a>> {
        self.conditions().find(|condition| condition.type_() == Some(type_))
    }

    /// The statuses of the containers of one list.
    #[inline]
    #[must_use]
    pub fn statuses_of(self, list: ContainerList) -> Items<'a, ContainerStatus<'a>> {
        match list {
            ContainerList::Containers => self.container_statuses(),
            ContainerList::InitContainers => self.init_container_statuses(),
        }
    }
}
