//! What paths refer to besides stored objects.

use percent_encoding::{AsciiSet, CONTROLS, utf8_percent_encode};
use quorate_resources::ObjectKey;

/// The paths of the tunnels of nodes.
pub(crate) const TUNNEL_OPEN: &str = "/quorate/tunnel";
pub(crate) const TUNNEL_RELAY: &str = "/quorate/tunnel/relay";
pub(crate) const TUNNEL_FORWARD: &str = "/quorate/tunnel/forward";
/// The API group of resource usage.
pub(crate) const USAGE_GROUP: &str = "metrics.k8s.io";
pub(crate) const USAGE_VERSION: &str = "v1beta1";
pub(crate) const COMPONENT_KIND: &str = "ComponentStatus";
pub(crate) const COMPONENT_PLURAL: &str = "componentstatuses";

pub(crate) const AUTHENTICATION: &str = "authentication.k8s.io";
pub(crate) const AUTHORIZATION: &str = "authorization.k8s.io";

/// A kind of review. All have the version `v1`.
#[derive(Debug)]
pub(crate) struct Review {
    pub(crate) group: &'static str,
    pub(crate) plural: &'static str,
    pub(crate) kind: &'static str,
    pub(crate) namespaced: bool,
}

const fn cluster(group: &'static str, plural: &'static str, kind: &'static str) -> Review {
    Review { group, plural, kind, namespaced: false }
}

/// All kinds of reviews.
pub(crate) const REVIEWS: &[Review] = &[
    cluster(AUTHENTICATION, "selfsubjectreviews", "SelfSubjectReview"),
    cluster(AUTHENTICATION, "tokenreviews", "TokenReview"),
    cluster(AUTHORIZATION, "selfsubjectaccessreviews", "SelfSubjectAccessReview"),
    cluster(AUTHORIZATION, "selfsubjectrulesreviews", "SelfSubjectRulesReview"),
    cluster(AUTHORIZATION, "subjectaccessreviews", "SubjectAccessReview"),
    Review {
        group: AUTHORIZATION,
        plural: "localsubjectaccessreviews",
        kind: "LocalSubjectAccessReview",
        namespaced: true,
    },
];

/// A node, and the path within its kubelet's API.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct NodeTarget {
    pub(crate) name: String,
    pub(crate) path: String,
}

/// What a path in [`USAGE_GROUP`] refers to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct UsageTarget {
    /// Pods; otherwise nodes.
    pub(crate) pods: bool,
    pub(crate) namespace: Option<String>,
    pub(crate) name: Option<String>,
}

impl UsageTarget {
    /// Parses the rest of a path in the group.
    pub(crate) fn parse(rest: &[&str]) -> Option<Self> {
        let (pods, namespace, name) = match rest {
            ["nodes", name @ ..] if name.len() < 2 => (false, None, name.first()),
            ["pods"] => (true, None, None),
            ["namespaces", namespace, "pods", name @ ..] if name.len() < 2 => {
                (true, Some(*namespace), name.first())
            }
            _ => return None,
        };
        let owned = |text: &str| text.to_owned();
        Some(Self { pods, namespace: namespace.map(owned), name: name.map(|it| owned(it)) })
    }

    pub(crate) fn kind(&self) -> &'static str {
        if self.pods { "PodMetrics" } else { "NodeMetrics" }
    }
}

/// Characters of a path that would end an attribute of HTML or of a cookie.
const MARKUP: &AsciiSet = &CONTROLS.add(b' ').add(b'"').add(b'\'').add(b'<').add(b'>').add(b';');

/// A port of a pod or a Service, with the requested path.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ProxyTarget {
    pub(crate) is_service: bool,
    pub(crate) key: ObjectKey,
    pub(crate) port: String,
    pub(crate) secure: bool,
    /// The path up to `proxy`.
    pub(crate) prefix: String,
    pub(crate) path: String,
}

impl ProxyTarget {
    /// Reads the parts of a path: plural, name with scheme and port such as `https:web:443`, and the rest.
    pub(crate) fn parse(namespace: &str, plural: &str, name: &str, whole: &str) -> Option<Self> {
        let is_service = match plural {
            "services" => true,
            "pods" => false,
            _ => return None,
        };
        let parts: Vec<&str> = name.split(':').collect();
        let (scheme, name, port) = match parts[..] {
            [name] => ("", name, ""),
            [name, port] => ("", name, port),
            [scheme, name, port] => (scheme, name, port),
            _ => return None,
        };
        // The rest of the path, after the seven parts up to `proxy`, is forwarded unchanged.
        let path = (0..7).fold(whole, |rest, _| {
            let rest = rest.trim_start_matches('/');
            &rest[rest.find('/').unwrap_or(rest.len())..]
        });
        let prefix = whole[..whole.len() - path.len()].trim_start_matches('/');
        Some(Self {
            is_service,
            key: ObjectKey::namespaced(namespace, name),
            port: port.to_owned(),
            secure: scheme == "https",
            prefix: format!("/{}", utf8_percent_encode(prefix, MARKUP)),
            path: path.to_owned(),
        })
    }
}
