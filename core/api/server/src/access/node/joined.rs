//! Records which nodes have a certificate of their own.
//!
//! The record is not an object, so no node can change it. It is written before the certificate is issued and contains
//! the node's public key: a node that has not received the response can ask again, and nobody else can.

use super::{NodeUser, get_local};
use crate::access::User;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use quorate_resources::{Error, Object, ObjectKey, Objects};
use quorate_store::{Compare, Consistency, RangeRequest, Txn};
use quorate_types::Revision;
use serde::{Deserialize, Serialize};

const PREFIX: &str = "/quorate/nodes/";
/// The annotation of nodes that run as separate processes, with the certificate by which servers identify them.
const CERTIFICATE: &str = "quorate.dev/agent-certificate";
/// The label of simulated nodes, which exist only as objects.
const SIMULATED: &str = "quorate.dev/simulated";
/// How long, in seconds, a node may still use the shared token after its first certificate was issued, because it may
/// have to ask again.
const MOVING: i64 = 600;

/// The certificate of a node.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Certified {
    public_key: String,
    /// When it expires, in seconds since the Unix epoch.
    ends: i64,
    /// Until when the node may still use its former token.
    #[serde(default)]
    moves_until: i64,
}

/// A node name and its record.
pub(super) struct NodeName<'o> {
    objects: &'o Objects,
    name: &'o str,
    certified: Option<Certified>,
    revision: Revision,
}

/// Whether a node may still use the shared token: it has no certificate yet, or has got one only recently, and it
/// does not run within a server.
pub(super) async fn shares_token(objects: &Objects, name: &str) -> Result<bool, Error> {
    let name = NodeName::read(objects, name).await?;
    match &name.certified {
        Some(certified) => Ok(certified.moves_until > objects.seams().clock.wall().as_secs()),
        None => Ok(name.node().await?.is_none_or(|node| joins(&node))),
    }
}

/// Whether a node has joined and serves requests for its pods.
fn has_joined(node: &Object) -> bool {
    node.metadata.annotations.contains_key(CERTIFICATE)
}

/// Whether a node is a separate process: it says so, or has only reserved its name yet.
fn joins(node: &Object) -> bool {
    let is_running = node.pointer("/status/nodeInfo/kubeletVersion").is_some_and(|it| it != "");
    has_joined(node) || !(is_running || node.metadata.labels.contains_key(SIMULATED))
}

impl<'o> NodeName<'o> {
    pub(super) async fn read(objects: &'o Objects, name: &'o str) -> Result<Self, Error> {
        let mut request = RangeRequest::key(format!("{PREFIX}{name}"));
        request.consistency = Consistency::Serializable;
        let found = objects.store().range(request).await?;
        let Some(kv) = found.kvs.first() else {
            return Ok(Self { objects, name, certified: None, revision: Revision::NONE });
        };
        let certified =
            serde_json::from_slice(&kv.value).map_err(|error| malformed(name, &error))?;
        Ok(Self { objects, name, certified: Some(certified), revision: kv.mod_revision })
    }

    async fn node(&self) -> Result<Option<Object>, Error> {
        get_local(self.objects, "Node", &ObjectKey::cluster(self.name)).await
    }

    /// Whether a new node with this key can use the name: no node has it, or the same node has asked before. With
    /// `is_known`, the request may also come from the existing node of this name, which has no certificate yet. The
    /// error is the reason.
    pub(super) async fn is_free(
        &self,
        public_key: &[u8],
        is_known: bool,
    ) -> Result<Result<(), String>, Error> {
        let certified = self.certified.as_ref();
        if certified.is_some_and(|it| it.public_key == STANDARD.encode(public_key)) {
            return Ok(Ok(()));
        }
        let now = self.objects.seams().clock.wall().as_secs();
        let name = self.name;
        let Some(node) = self.node().await? else { return Ok(Ok(())) };
        let is_taken = match certified {
            Some(certified) => certified.ends > now,
            None => has_joined(&node) && !is_known,
        };
        let reason = match (joins(&node), is_taken) {
            (false, _) => "runs in the process of a server",
            (true, true) => "has joined already: delete it first, or choose another name",
            (true, false) => return Ok(Ok(())),
        };
        Ok(Err(format!("node {name:?} {reason}")))
    }

    /// Records the certificate that a user gets for the node. Returns `false` if another request was faster.
    pub(super) async fn certify(
        self,
        user: &User,
        public_key: &[u8],
        ends: i64,
    ) -> Result<bool, Error> {
        let shares = NodeUser::of(user) == Some(NodeUser::Shared);
        let moves = shares && self.node().await?.is_some_and(|node| has_joined(&node));
        let now = self.objects.seams().clock.wall().as_secs();
        let moves_until = if moves { now.saturating_add(MOVING) } else { 0 };
        let certified = Certified { public_key: STANDARD.encode(public_key), ends, moves_until };
        let value = serde_json::to_vec(&certified).map_err(|error| malformed(self.name, &error))?;
        let key = format!("{PREFIX}{}", self.name);
        let unchanged = Compare::mod_revision(key.clone(), self.revision);
        let written = self.objects.store().txn(Txn::put(key, value).when(unchanged)).await?;
        Ok(written.succeeded)
    }
}

fn malformed(name: &str, error: &serde_json::Error) -> Error {
    let what = format!("the record of node {name:?}");
    Error::Malformed { what, message: error.to_string() }
}
