//! Records which certificates stand for a node.
//!
//! The record is not an object, so no node can change it. It is written before a certificate is issued, and names the
//! series of that certificate and the uid of the Node. So the certificates end with that Node, however it is deleted,
//! and a later node of the same name has another series.
//!
//! Invariants: a certificate that has ended is never accepted again; a node is refused only after a linearizable read.

use super::{NODE, is_single_token};
use crate::access::{Caller, User, Validity};
use crate::pki::{Leaf, Serial};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use quorate_resources::{Error, Excerpt, GroupKind, Object, ObjectKey, Objects, decode_excerpt};
use quorate_store::{Compare, Consistency, KeyValue, RangeRequest, Txn};
use quorate_types::{ContextError, Revision};
use serde::{Deserialize, Serialize};

/// The prefix of the records' keys, before the name of the node.
pub(in crate::access) const PREFIX: &str = "/quorate/nodes/";
/// The annotation of nodes that run as separate processes, with the certificate by which servers identify them.
const CERTIFICATE: &str = "quorate.dev/agent-certificate";
/// The label of simulated nodes, which exist only as objects.
const SIMULATED: &str = "quorate.dev/simulated";
/// How long, in seconds, a certificate is accepted before its Node exists. There is nothing to delete until then.
const REGISTERING: i64 = 600;
/// Stands for the uid of a Node that was deleted before a record named it.
const DELETED: &str = "deleted";
/// What is read of a Node, besides its metadata.
const VERSION: Excerpt = Excerpt::Fields(&[(
    "status",
    Excerpt::Fields(&[("nodeInfo", Excerpt::Fields(&[("kubeletVersion", Excerpt::Whole)]))]),
)]);

/// The latest certificate of a node. A stored record may have only the first two fields.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Certified {
    /// A node that has not received the response can ask again with this key, and nobody else can.
    public_key: String,
    /// When it expires, in seconds since the Unix epoch.
    ends: i64,
    serial: String,
    /// The uid of the Node; empty until there is one.
    node_uid: String,
    /// Until when there need not be one.
    registers_until: i64,
    /// The user of the last token for a single node with which one of this name has joined.
    token: String,
}

/// How the certificates of a record relate to the Node of that name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Registration {
    /// The Node does not exist yet.
    Unregistered,
    /// It exists, but the record does not name it yet.
    Registering,
    Registered,
    Ended,
}

/// A node name with its record and its Node.
pub(super) struct NodeName<'o> {
    objects: &'o Objects,
    name: &'o str,
    certified: Option<Certified>,
    revision: Revision,
    node: Option<Object>,
    now: i64,
}

/// The node for which a certificate is accepted, if any.
pub(in crate::access) async fn node_with_certificate(
    objects: &Objects,
    serial: &Serial,
) -> Result<Option<String>, Error> {
    for (name, certified) in records(objects, Consistency::Linearizable).await? {
        if Serial::parse(&certified.serial).is_some_and(|latest| serial.is_in_series_of(&latest)) {
            let place = NodeName::read(objects, &name, Consistency::Linearizable).await?;
            return Ok(place.live().map(|_| name.clone()));
        }
    }
    Ok(None)
}

/// Whether a node has joined under this name, and no Node has the name any more.
pub(in crate::access) async fn is_deleted(
    objects: &Objects,
    name: &str,
    validity: &mut Validity,
) -> Result<bool, Error> {
    validity.needs(objects, "Node", &ObjectKey::cluster(name));
    for consistency in [Consistency::Serializable, Consistency::Linearizable] {
        let place = NodeName::read(objects, name, consistency).await?;
        validity.is_provisional |= place.node.is_none();
        if place.node.is_some() || place.registration() != Some(Registration::Ended) {
            return Ok(false);
        }
    }
    Ok(true)
}

/// Whether a certificate with the name of a node, whose signature is valid, still stands for that node.
pub(super) async fn verify(
    objects: &Objects,
    name: &str,
    leaf: &Leaf,
    validity: &mut Validity,
) -> Result<bool, Error> {
    validity.keys.push(format!("{PREFIX}{name}"));
    validity.needs(objects, "Node", &ObjectKey::cluster(name));
    let local = NodeName::read(objects, name, Consistency::Serializable).await?;
    if local.accepts(leaf) && local.registration() == Some(Registration::Registered) {
        return Ok(true);
    }
    validity.is_provisional = true;
    let place = NodeName::read(objects, name, Consistency::Linearizable).await?;
    if !place.accepts(leaf) {
        return Ok(false);
    }
    // Without a record, the certificate was issued by hand, or after the backup from which the store was restored.
    let mut certified = place.certified.clone().unwrap_or_else(|| Certified {
        public_key: STANDARD.encode(&leaf.public_key),
        ends: leaf.not_after,
        registers_until: place.now.saturating_add(REGISTERING),
        ..Certified::default()
    });
    if certified.serial.is_empty() {
        certified.serial = leaf.serial.to_string();
    }
    certified.node_uid = place.node_uid();
    if place.node.is_none() {
        validity.ends(certified.registers_until);
    }
    place.note(&certified).await;
    Ok(true)
}

/// Ties the certificates of a node to its new Node, so that they end with it even if the node sends no further request.
pub(crate) async fn registered(caller: &Caller, created: &Object) {
    if created.kind != "Node" || created.api_version != "v1" || caller.access.signer().is_none() {
        return;
    }
    let place = NodeName::read(&caller.objects, &created.metadata.name, Consistency::Linearizable);
    // The node's next request does it otherwise.
    let Ok(place) = place.await else { return };
    let Some(mut certified) = place.certified.clone() else { return };
    if certified.node_uid.is_empty() {
        let is_awaited = place.now < certified.registers_until;
        certified.node_uid = if is_awaited { uid(created) } else { DELETED.to_owned() };
        place.note(&certified).await;
    }
}

/// Ends the certificates that a node got before a revision, so that it can join again with a new key. Its Node stays.
/// This is for a store that was restored at that revision, whose record may be that of a lost machine.
///
/// # Errors
/// The store does not answer.
pub async fn release_node(objects: &Objects, name: &str, before: Revision) -> Result<(), Error> {
    let place = NodeName::read(objects, name, Consistency::Linearizable).await?;
    if let Some(certified) = place.certified.clone().filter(|_| place.revision < before) {
        // If the record has changed meanwhile, it is no longer from before.
        place.write(&Certified { node_uid: DELETED.to_owned(), ..certified }).await?;
    }
    Ok(())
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

fn uid(node: &Object) -> String {
    node.metadata.uid.as_ref().map(ToString::to_string).unwrap_or_default()
}

impl<'o> NodeName<'o> {
    pub(super) async fn read(
        objects: &'o Objects,
        name: &'o str,
        consistency: Consistency,
    ) -> Result<Self, Error> {
        let record = get(objects, format!("{PREFIX}{name}"), consistency).await?;
        let revision = record.as_ref().map_or(Revision::NONE, |kv| kv.mod_revision);
        let certified = record.map(|kv| decode(name, &kv)).transpose()?;
        let node = match objects.registry().kind(&GroupKind::new("", "Node")) {
            Some(info) => {
                get(objects, info.storage_key(&ObjectKey::cluster(name)), consistency).await?
            }
            None => None,
        };
        let node = node.map(|kv| decode_excerpt(&kv, VERSION)).transpose()?;
        let now = objects.seams().clock.wall().as_secs();
        Ok(Self { objects, name, certified, revision, node, now })
    }

    /// The metadata and the `kubeletVersion` of the Node.
    pub(super) fn node(&self) -> Option<&Object> {
        self.node.as_ref()
    }

    fn node_uid(&self) -> String {
        self.node.as_ref().map(uid).unwrap_or_default()
    }

    /// `None` without a record.
    fn registration(&self) -> Option<Registration> {
        let certified = self.certified.as_ref()?;
        let is_awaited = self.now < certified.registers_until;
        let lacks_serial = certified.serial.is_empty();
        Some(match (&self.node, certified.node_uid.as_str()) {
            (None, "") if is_awaited => Registration::Unregistered,
            (Some(node), "") if joins(node) && (is_awaited || lacks_serial) => {
                Registration::Registering
            }
            (Some(node), known) if !known.is_empty() && known == uid(node) => {
                Registration::Registered
            }
            _ => Registration::Ended,
        })
    }

    /// The record, unless its certificates have ended.
    fn live(&self) -> Option<&Certified> {
        self.certified.as_ref().filter(|_| self.registration() != Some(Registration::Ended))
    }

    /// The serial number of the node's latest certificate, unless that has ended.
    pub(super) fn serial(&self) -> Option<Serial> {
        Serial::parse(&self.live()?.serial)
    }

    /// Whether a certificate with this name stands for the node.
    pub(super) fn accepts(&self, leaf: &Leaf) -> bool {
        match (self.live(), self.serial()) {
            (None, _) => self.certified.is_none(),
            (Some(_), Some(latest)) => leaf.serial.is_in_series_of(&latest),
            (Some(certified), None) => certified.public_key == STANDARD.encode(&leaf.public_key),
        }
    }

    /// Whether the holder of a join token can use the name with this key: no node has it, or the same node has asked
    /// before. With `is_known`, the request may also come from the existing node of this name, which has no certificate
    /// yet. The error is the reason.
    pub(super) fn is_free(
        &self,
        user: &User,
        public_key: &[u8],
        is_known: bool,
    ) -> Result<(), ContextError> {
        let refused = |reason: &str| Err(format!("node {:?} {reason}", self.name).into());
        let has_used = |it: &Certified| it.token == user.name && !it.node_uid.is_empty();
        if self.live().is_none() && self.certified.as_ref().is_some_and(has_used) {
            return refused("was deleted after it had joined with this token: create another one");
        }
        let Some(node) = &self.node else { return Ok(()) };
        let is_taken = match self.live() {
            Some(certified) if certified.public_key == STANDARD.encode(public_key) => return Ok(()),
            Some(certified) => certified.ends > self.now || user.name == NODE,
            None => self.certified.is_none() && has_joined(node) && !is_known,
        };
        match (joins(node), is_taken) {
            (false, _) => refused("runs in the process of a server"),
            (true, true) => refused("has joined already: delete it first, or choose another name"),
            (true, false) => Ok(()),
        }
    }

    /// Records the certificate that a user gets for the node. Returns `false` if another request was faster.
    pub(super) async fn certify(
        self,
        user: &User,
        serial: &Serial,
        public_key: &[u8],
        ends: i64,
    ) -> Result<bool, Error> {
        let former = self.certified.clone().unwrap_or_default();
        let is_renewal = self.serial().is_some_and(|latest| serial.is_in_series_of(&latest));
        let certified = Certified {
            public_key: STANDARD.encode(public_key),
            ends,
            serial: serial.to_string(),
            node_uid: self.node_uid(),
            registers_until: match is_renewal {
                true => former.registers_until,
                false => self.now.saturating_add(REGISTERING),
            },
            token: if is_single_token(user) { user.name.clone() } else { former.token },
        };
        self.write(&certified).await
    }

    /// Completes the record. A request does not fail if that is impossible, as in a full store: a later one does it.
    async fn note(&self, certified: &Certified) {
        if self.certified.as_ref() != Some(certified)
            && let Err(error) = self.write(certified).await
        {
            tracing::warn!(node = self.name, %error, "cannot record the certificate of a node");
        }
    }

    /// Returns `false` if the record has changed since it was read.
    async fn write(&self, certified: &Certified) -> Result<bool, Error> {
        let value = serde_json::to_vec(certified).map_err(|error| malformed(self.name, &error))?;
        let key = format!("{PREFIX}{}", self.name);
        let unchanged = Compare::mod_revision(key.clone(), self.revision);
        let written = self.objects.store().txn(Txn::put(key, value).when(unchanged)).await?;
        Ok(written.succeeded)
    }
}

async fn get(
    objects: &Objects,
    key: String,
    consistency: Consistency,
) -> Result<Option<KeyValue>, Error> {
    let mut request = RangeRequest::key(key);
    request.consistency = consistency;
    Ok(objects.store().range(request).await?.kvs.first().cloned())
}

/// All records, in the order of their names.
async fn records(
    objects: &Objects,
    consistency: Consistency,
) -> Result<Vec<(String, Certified)>, Error> {
    let mut request = RangeRequest::prefix(PREFIX);
    request.consistency = consistency;
    let read = |kv: &KeyValue| {
        let name = name_in(kv, PREFIX);
        decode(&name, kv).map(|certified| (name, certified))
    };
    objects.store().range(request).await?.kvs.iter().map(read).collect()
}

fn name_in(kv: &KeyValue, prefix: &str) -> String {
    String::from_utf8_lossy(kv.key.get(prefix.len()..).unwrap_or_default()).into_owned()
}

fn decode(name: &str, kv: &KeyValue) -> Result<Certified, Error> {
    serde_json::from_slice(&kv.value).map_err(|error| malformed(name, &error))
}

fn malformed(name: &str, error: &serde_json::Error) -> Error {
    let what = format!("the record of node {name:?}");
    Error::Malformed { what, message: error.to_string() }
}
