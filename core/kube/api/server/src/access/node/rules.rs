//! The permissions that all nodes have.

use crate::access::Rule;
use crate::protocol::request::targets::TUNNEL_OPEN;

const READ: &[&str] = &["get", "list", "watch"];

/// Services, their endpoints and runtime classes are public; events name their author.
pub(super) fn common() -> Vec<Rule> {
    let default = Rule {
        // A node identifies the cluster by the uid of this namespace.
        resource_names: vec!["default".to_owned()],
        ..Rule::new(&["get"], "", &["namespaces"])
    };
    vec![
        default,
        Rule {
            // The certificate authority by which pods verify the API server.
            resource_names: vec!["kube-root-ca.crt".to_owned()],
            ..Rule::new(&["get"], "", &["configmaps"])
        },
        Rule::new(READ, "", &["endpoints", "services"]),
        Rule::new(READ, "discovery.k8s.io", &["endpointslices"]),
        Rule::new(READ, "node.k8s.io", &["runtimeclasses"]),
        Rule::new(READ, "storage.k8s.io", &["csidrivers"]),
        Rule::new(&["create", "get", "patch", "update"], "", &["events"]),
        Rule::new(&["create"], "authentication.k8s.io", &["tokenreviews"]),
        Rule::new(
            &["create"],
            "authorization.k8s.io",
            &["localsubjectaccessreviews", "subjectaccessreviews"],
        ),
        Rule::new(&["create"], "certificates.k8s.io", &["certificatesigningrequests"]),
        // What a node needs to apply NetworkPolicies and serve Ingresses.
        Rule::paths(&["/quorate/network"]),
        Rule::paths(&[TUNNEL_OPEN]),
        // The programs whose digests it knows from its pods. It cannot list the others.
        Rule::paths(&["/quorate/blobs/*"]),
    ]
}
