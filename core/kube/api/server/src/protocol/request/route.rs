//! Maps paths to what they refer to.

use crate::protocol::request::query::decode;
use crate::protocol::request::targets;
use crate::protocol::request::targets::{NodeTarget, ProxyTarget, REVIEWS, UsageTarget};
use crate::protocol::served_version;
use crate::protocol::served_version::ServedVersion;
use quorate_resources::{KindInfo, Registry};

/// Objects of a kind, a single object, or a subresource.
#[derive(Clone, Debug)]
pub(crate) struct Target<'r> {
    /// The kind in the version in which it is stored.
    pub(crate) info: &'r KindInfo,
    pub(crate) namespace: Option<String>,
    pub(crate) name: Option<String>,
    pub(crate) subresource: Option<String>,
    /// The requested API version, if objects are stored in another one.
    pub(crate) served_version: Option<ServedVersion>,
}

impl<'r> Target<'r> {
    /// The objects of a kind, in one namespace or all.
    pub(crate) fn collection(info: &'r KindInfo, namespace: Option<String>) -> Self {
        Self { info, namespace, name: None, subresource: None, served_version: None }
    }

    /// Whether it is the log of a pod.
    pub(crate) fn is_pod_log(&self) -> bool {
        let pod = self.info.group.is_empty() && self.info.kind == "Pod";
        pod && self.subresource.as_deref() == Some("log")
    }

    /// Whether it is `exec`, `attach` or `portforward` of a pod.
    pub(crate) fn is_pod_stream(&self) -> bool {
        let pod = self.info.group.is_empty() && self.info.kind == "Pod";
        pod && matches!(self.subresource.as_deref(), Some("exec" | "attach" | "portforward"))
    }
}

/// A kind of review, with its namespace.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ReviewTarget {
    pub(crate) group: String,
    pub(crate) plural: String,
    pub(crate) namespace: Option<String>,
}

/// What a path refers to.
#[derive(Clone, Debug)]
pub(crate) enum Route<'r> {
    Version,
    /// `healthz`, `livez` or `readyz`, and the single check if one is requested.
    Health(&'static str, Option<String>),
    Metrics,
    /// `/api` and `/apis`.
    Core,
    Groups,
    Group(String),
    /// A group (empty for the core group) and version.
    GroupVersion(String, String),
    OpenApiIndex,
    /// The OpenAPI v2 document.
    OpenApiV2,
    /// The OpenAPI v3 document of a group and version.
    OpenApi(String, String),
    /// Objects.
    Objects(Target<'r>),
    /// The bindings of the pods in a namespace.
    Bindings(String),
    /// A review. Reviews are answered and not stored.
    Review(ReviewTarget),
    /// A port of a pod or Service.
    Proxy(ProxyTarget),
    /// `componentstatuses`, or one of them.
    Components(Option<String>),
    /// A request to the kubelet of a node.
    Node(NodeTarget),
    /// The resource usage of nodes or pods.
    Usage(UsageTarget),
    Nothing,
}

/// The known subresources.
const PARTS: [&str; 14] = [
    "approval",
    "attach",
    "binding",
    "ephemeralcontainers",
    "eviction",
    "exec",
    "finalize",
    "log",
    "portforward",
    "proxy",
    "resize",
    "scale",
    "status",
    "token",
];

impl Route<'_> {
    /// Whether the path belongs to the API. Otherwise its segments may be arbitrary text from the client.
    pub(crate) fn is_served(&self) -> bool {
        match self {
            Self::Nothing => false,
            Self::Objects(target) => {
                target.subresource.as_deref().is_none_or(|part| PARTS.contains(&part))
            }
            Self::Review(target) => {
                REVIEWS.iter().any(|it| it.group == target.group && it.plural == target.plural)
            }
            _ => true,
        }
    }
}

/// Finds what a path refers to.
pub(crate) fn route<'r>(path: &str, registry: &'r Registry) -> Route<'r> {
    let segments = path.split('/').filter(|part| !part.is_empty());
    let decoded: Vec<String>;
    let mut parts = Vec::with_capacity(8);
    if path.contains('%') {
        decoded = segments.map(decode).collect();
        parts.extend(decoded.iter().map(String::as_str));
    } else {
        parts.extend(segments);
    }
    let owned = |text: &&str| (*text).to_owned();
    match &parts[..] {
        ["version"] => Route::Version,
        ["healthz", rest @ ..] => Route::Health("healthz", rest.first().map(owned)),
        ["livez", rest @ ..] => Route::Health("livez", rest.first().map(owned)),
        ["readyz", rest @ ..] => Route::Health("readyz", rest.first().map(owned)),
        ["api"] => Route::Core,
        ["apis"] => Route::Groups,
        ["apis", group] => Route::Group(owned(group)),
        ["api", version] => Route::GroupVersion(String::new(), owned(version)),
        ["apis", group, version] => Route::GroupVersion(owned(group), owned(version)),
        ["openapi", "v2"] => Route::OpenApiV2,
        ["openapi", "v3"] => Route::OpenApiIndex,
        ["metrics"] => Route::Metrics,
        ["openapi", "v3", "api", version] => Route::OpenApi(String::new(), owned(version)),
        ["openapi", "v3", "apis", group, version] => Route::OpenApi(owned(group), owned(version)),
        ["apis", targets::USAGE_GROUP, targets::USAGE_VERSION, rest @ ..] => {
            UsageTarget::parse(rest).map_or(Route::Nothing, Route::Usage)
        }
        ["api", "v1", "namespaces", namespace, plural, name, "proxy", ..] => {
            let target = ProxyTarget::parse(namespace, plural, name, path);
            target.map_or(Route::Nothing, Route::Proxy)
        }
        ["api", "v1", "namespaces", namespace, "bindings"] => Route::Bindings(owned(namespace)),
        ["api", "v1", targets::COMPONENT_PLURAL, name @ ..] if name.len() < 2 => {
            Route::Components(name.first().map(owned))
        }
        ["api", "v1", "nodes", name, "proxy", rest @ ..] => {
            Route::Node(NodeTarget { name: owned(name), path: rest.join("/") })
        }
        ["api", version, rest @ ..] => objects("", version, rest, registry),
        ["apis", group, version, rest @ ..] => objects(group, version, rest, registry),
        _ => Route::Nothing,
    }
}

fn objects<'r>(group: &str, version: &str, rest: &[&str], registry: &'r Registry) -> Route<'r> {
    if let ("authorization.k8s.io" | "authentication.k8s.io", "v1") = (group, version) {
        let review = |namespace: Option<&str>, plural: &str| {
            let (group, plural) = (group.to_owned(), plural.to_owned());
            Route::Review(ReviewTarget { group, plural, namespace: namespace.map(str::to_owned) })
        };
        return match rest {
            [plural] => review(None, plural),
            ["namespaces", namespace, plural] => review(Some(namespace), plural),
            _ => Route::Nothing,
        };
    }
    let find = |plural: &str| {
        registry.by_plural(group, version, plural).filter(|info| info.is_served()).or_else(|| {
            let (group, version) = served_version::find(registry, group, version, plural)?.stored;
            registry.by_plural(&group, &version, plural)
        })
    };
    let target = |info: &'r KindInfo, namespace: Option<&str>, rest: &[&str]| {
        let at = |index: usize| rest.get(index).map(|part| (*part).to_owned());
        let namespace = namespace.map(str::to_owned);
        let is_stored = info.group == group && info.version == version;
        let find = || served_version::find(registry, group, version, &info.plural);
        let served_version = if is_stored { None } else { find() };
        let target = Target { info, namespace, name: at(0), subresource: at(1), served_version };
        if rest.len() > 2 { Route::Nothing } else { Route::Objects(target) }
    };
    match rest {
        ["namespaces", namespace, plural, rest @ ..] => {
            if let Some(info) = find(plural).filter(|info| info.namespaced) {
                return target(info, Some(namespace), rest);
            }
            match find("namespaces") {
                Some(info) if rest.is_empty() => target(info, None, &[namespace, plural]),
                _ => Route::Nothing,
            }
        }
        [plural, rest @ ..] => match find(plural) {
            Some(info) if !info.namespaced || rest.is_empty() => target(info, None, rest),
            _ => Route::Nothing,
        },
        [] => Route::Nothing,
    }
}
