//! The action that a request wants to perform.

use std::fmt;

/// An action, for authorization.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Action {
    /// `get`, `list`, `watch`, `create`, `update`, `patch`, `delete`, `deletecollection` or a special verb
    /// such as `bind`; for paths the HTTP method in lower case.
    pub verb: String,
    /// The target of the action.
    pub target: Target,
}

/// The target of an action.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Target {
    /// API objects.
    Resource(ResourceAction),
    /// A path that does not refer to objects, such as `/version`.
    Path(String),
}

/// The API objects of an action. Empty texts stand for no restriction.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ResourceAction {
    /// API group; empty for the core group.
    pub group: String,
    /// API version.
    pub version: String,
    /// Plural name: `pods`.
    pub resource: String,
    /// Subresource: `log`.
    pub subresource: String,
    /// The namespace; empty for all, and for cluster-scoped kinds.
    pub namespace: String,
    /// The name of one object; empty for all.
    pub name: String,
}

impl ResourceAction {
    /// Resource and subresource in the notation of rules: `pods/log`.
    #[must_use]
    pub fn combined(&self) -> String {
        match self.subresource.as_str() {
            "" => self.resource.clone(),
            part => format!("{}/{part}", self.resource),
        }
    }
}

impl Action {
    /// An action on all objects of a resource, in all namespaces.
    #[must_use]
    pub fn resource(verb: &str, group: &str, resource: &str) -> Self {
        let target = ResourceAction {
            group: group.to_owned(),
            resource: resource.to_owned(),
            ..ResourceAction::default()
        };
        Self { verb: verb.to_owned(), target: Target::Resource(target) }
    }

    /// An action on a path.
    #[must_use]
    pub fn path(verb: &str, path: impl Into<String>) -> Self {
        Self { verb: verb.to_owned(), target: Target::Path(path.into()) }
    }

    /// The same action in one namespace; paths are unchanged.
    #[must_use]
    pub fn in_namespace(self, namespace: &str) -> Self {
        self.with(|target| namespace.clone_into(&mut target.namespace))
    }

    /// The same action on one object; paths are unchanged.
    #[must_use]
    pub fn on(self, name: &str) -> Self {
        self.with(|target| name.clone_into(&mut target.name))
    }

    /// The same action on a subresource; paths are unchanged.
    #[must_use]
    pub fn part(self, subresource: &str) -> Self {
        self.with(|target| subresource.clone_into(&mut target.subresource))
    }

    fn with(mut self, change: impl FnOnce(&mut ResourceAction)) -> Self {
        if let Target::Resource(target) = &mut self.target {
            change(target);
        }
        self
    }
}

/// In the wording of Kubernetes' error messages.
impl fmt::Display for Action {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.target {
            Target::Path(path) => write!(f, "{} path {path:?}", self.verb),
            Target::Resource(target) => {
                let (resource, group) = (target.combined(), &target.group);
                write!(f, "{} resource {resource:?} in API group {group:?} ", self.verb)?;
                match target.namespace.as_str() {
                    "" => f.write_str("at the cluster scope"),
                    namespace => write!(f, "in the namespace {namespace:?}"),
                }
            }
        }
    }
}
