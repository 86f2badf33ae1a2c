//! Nodes: how they authenticate, what they may read and write, and how they get their certificates.
//!
//! This authorizer is asked before RBAC. A node is a user `system:node:<name>` of the group `system:nodes`, as in
//! Kubernetes. It can access its own objects, the pods that are bound to it, and the objects to which these refer.
//! ```text
//! JoinTokens      a join token is a user of its own, who may do one thing: ask for a certificate
//! NodeSigner      a certificate for one node name, in return for a token or for the node's former certificate
//! NodeAuthorizer  reads, lists and watches, by the graph of pods (`graph`)
//! restriction     what a node may write
//! version         refuses agents that are too old
//! ```
//!
//! Invariants: no node reads a Secret to which none of its pods refers; a join token reads nothing; the name of a
//! node is not given to another one; the certificates of a node end with its Node (`joined`).

mod authorizer;
mod graph;
mod joined;
mod restriction;
mod rules;
mod secret;
mod signer;
mod tokens;
mod version;

pub use authorizer::NodeAuthorizer;
pub use joined::release_node;
pub use restriction::is_reserved_label;
pub use secret::{JoinTokenInfo, NewJoinToken};
pub use signer::NodeSigner;
pub use tokens::JoinTokens;

pub(super) use joined::{PREFIX as RECORDS, is_deleted, node_with_certificate};

pub(crate) use joined::registered;
pub(crate) use restriction::{may_request_token, may_write};
pub(crate) use signer::{is_signing_path, is_signing_request, sign};
pub(crate) use version::may_report_version;

use super::local_read::get_local;
use super::{Action, Target, User};
use quorate_resources::{GroupKind, ObjectKey};

/// The group of all nodes.
pub(super) const NODES: &str = "system:nodes";
/// The group of join tokens.
const BOOTSTRAPPERS: &str = "system:bootstrappers";
/// The user of the shared join token. With a colon and a name, it is one node.
const NODE: &str = "system:node";
/// The prefix of the user names of join tokens for a single node, before the id.
const TOKEN_USER: &str = "system:bootstrap:";
/// The annotation of mirror pods, which represent a static pod of their node.
const MIRROR: &str = "kubernetes.io/config.mirror";

/// The name of the node that a user is, if any.
pub(crate) fn node_name(user: &User) -> Option<&str> {
    let name = user.name.strip_prefix(NODE)?.strip_prefix(':')?;
    (!name.is_empty() && user.is_in(NODES)).then_some(name)
}

/// Whether a user is a join token for a single node.
fn is_single_token(user: &User) -> bool {
    user.name.starts_with(TOKEN_USER)
}

/// Whether a user is a join token, shared or for a single node.
fn is_join_token(user: &User) -> bool {
    (is_single_token(user) || user.name == NODE) && user.is_in(BOOTSTRAPPERS) && !user.is_in(NODES)
}

/// Why a join token is refused anything but a certificate.
fn join_token_refusal(user: &User) -> String {
    let refusal = "a join token can only request the certificate of a node";
    if is_single_token(user) {
        return refusal.to_owned();
    }
    // An agent of 0.1 sends the shared token with every request, and never asks for a certificate.
    format!("{refusal}. If an agent of Quorate 0.1 has sent this request, {}", version::ADVICE)
}

/// The object to report as not found instead of forbidden, because it may belong to another node. For an agent, it
/// makes no difference whether a pod or volume is gone or belongs to another node.
pub(super) fn is_hidden(user: &User, action: &Action) -> Option<(GroupKind, ObjectKey)> {
    let Target::Resource(target) = &action.target else { return None };
    let kind = match (target.group.as_str(), target.resource.as_str()) {
        ("", "pods") => "Pod",
        ("", "persistentvolumes") => "PersistentVolume",
        _ => return None,
    };
    let single = !target.name.is_empty() && !matches!(action.verb.as_str(), "list" | "watch");
    let namespace = Some(target.namespace.clone()).filter(|namespace| !namespace.is_empty());
    let key = ObjectKey { namespace, name: target.name.clone() };
    (single && node_name(user).is_some()).then(|| (GroupKind::new("", kind), key))
}
