//! Runtime classes: which executor a pod's `runtimeClassName` stands for, and what nodes say about their executors.

use crate::RuntimeClass;
use quorate_resources::{GroupKind, Kind, Object, ObjectKey};

/// The executor of plain processes.
pub const PROCESS: &str = "process";
/// The executor of containers.
pub const DOCKER: &str = "docker";
/// The executor of containers without an engine. Where there is none, it takes the place of [`DOCKER`] as a handler.
pub const OCI: &str = "oci";
/// These names always stand for the built-in executors, with or without a RuntimeClass object.
pub const BUILT_IN: [&str; 3] = [DOCKER, PROCESS, "wasm"];

/// Prefix of the node labels that agents set for their executors: `<prefix><kind>: "true"`.
pub const LABEL_PREFIX: &str = "quorate.dev/runtime-";
/// Prefix of the labels that a node has while an executor is unhealthy. The value is [`UNHEALTHY_DEFAULT`] or `"true"`.
pub const UNHEALTHY_PREFIX: &str = "quorate.dev/unhealthy-";
/// Marks the executor that also runs the node's pods without a class.
pub const UNHEALTHY_DEFAULT: &str = "default";

/// The annotation of a namespace that names the runtime class of its pods that name none.
pub const NAMESPACE_DEFAULT: &str = "quorate.dev/default-runtime-class";
/// The annotation that makes a RuntimeClass the default of the cluster: `"true"`, or `"auto"` if it follows from the nodes.
pub const IS_DEFAULT: &str = "quorate.dev/is-default-class";

/// The label with which an agent says that it finds a pod's class in the pod's annotation, too. Every supported agent
/// does, but the admission and the scheduler of release 0.5 look for the label.
pub const READS_ANNOTATION: &str = "quorate.dev/reads-class-annotation";

/// The label with which a node says where it finds an image with a plain name, such as `nginx:1.27`.
pub const IMAGE_SOURCE: &str = "quorate.dev/image-source";

/// The values of the label [`IMAGE_SOURCE`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum ImageSource {
    /// A directory of programs.
    Directory,
    /// A container engine; the node has no such directory.
    Engine,
    /// The node has neither.
    None,
}

impl ImageSource {
    /// The source of a node with these means.
    #[must_use]
    pub fn new(has_directory: bool, has_engine: bool) -> Self {
        match (has_directory, has_engine) {
            (true, _) => Self::Directory,
            (false, true) => Self::Engine,
            (false, false) => Self::None,
        }
    }

    /// The source that a node names. Simulated nodes, and nodes whose default executor is the application's,
    /// name none.
    #[must_use]
    pub fn of(node: &Object) -> Option<Self> {
        let label = node.metadata.labels.get(IMAGE_SOURCE)?;
        [Self::Directory, Self::Engine, Self::None].into_iter().find(|it| it.as_str() == label)
    }

    /// The value of the label.
    #[must_use]
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Directory => "directory",
            Self::Engine => "engine",
            Self::None => "none",
        }
    }
}

/// The runtime class that a pod names, or has got by default.
#[must_use]
pub fn of(pod: &Object) -> Option<&str> {
    quorate_resources::pod::runtime_class(pod)
}

/// The RuntimeClass object that says which executor a pod has, unless its class is built in.
#[must_use]
pub fn reference(pod: &Object) -> Option<(GroupKind, ObjectKey)> {
    let name = of(pod).filter(|name| !BUILT_IN.contains(name))?;
    Some((RuntimeClass::group_kind(), ObjectKey::cluster(name)))
}

/// The kind of executor that a RuntimeClass object stands for.
#[must_use]
pub fn executor(class: &Object) -> &str {
    let name = class.metadata.name.as_str();
    match class.body.get("handler").and_then(|handler| handler.as_str()) {
        _ if BUILT_IN.contains(&name) => name,
        // What container engines call their default runtime.
        Some("runc" | "crun") => DOCKER,
        handler => handler.unwrap_or(name),
    }
}
