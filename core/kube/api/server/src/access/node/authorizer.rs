//! Authorizes the reads of a node: itself, its pods, and the objects to which these refer. Writes are checked again
//! in [`super::restriction`], when their objects are known.

use super::graph::{Edges, NodeGraph, place};
use super::joined::shares_token;
use super::rules::common;
use super::{NodeUser, get_local, is_join_token};
use crate::access::rule_index::RuleIndex;
use crate::access::{
    Action, Authorizer, FieldSelector, ResourceAction, Rule, Target, User, Verdict,
};
use crate::protocol::request::targets::TUNNEL_RELAY;
use quorate_kinds::{NodeSelector, selects_node};
use quorate_macros::async_impl;
use quorate_resources::pod::view;
use quorate_resources::{Error, GroupKind, Object, ObjectKey, Objects};
use serde_json::Value;
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;

/// The namespace of the leases that nodes renew as a heartbeat.
const LEASES: &str = "kube-node-lease";
/// The stream of all nodes, reduced to their networks. Even a node whose pods reach no other machine needs it, to keep
/// WebAssembly guests from the addresses of nodes.
const NODE_ADDRESSES: &str = "/quorate/network/nodes";
/// The graph's name for the ConfigMap that configures the DNS server of every node.
const CUSTOM_DNS: &str = "ConfigMap/kube-system/coredns-custom";
const READ: &[&str] = &["get", "list", "watch"];

/// Authorizes nodes like the node authorizer of Kubernetes. It keeps join tokens from all objects, whatever roles say,
/// and has no opinion about other users.
#[derive(Debug)]
pub struct NodeAuthorizer {
    objects: Objects,
    graph: NodeGraph,
    common: RuleIndex,
}

impl NodeAuthorizer {
    /// For the nodes and pods among these objects.
    #[must_use]
    pub fn new(objects: Objects) -> Self {
        let common = RuleIndex::new(common().into_iter().map(Arc::new).collect());
        Self { graph: NodeGraph::new(objects.clone()), objects, common }
    }

    /// Waits until decisions include all pods that this server's member of the store has.
    pub(in crate::access) async fn catch_up(&self) -> Result<(), Error> {
        self.graph.find(|_| None::<()>).await.map(drop)
    }

    /// Whether the action is certainly allowed: either every node may perform it, or a pod of this node is known to
    /// refer to the object. That covers most requests of agents.
    fn may_now(&self, node: NodeUser<'_>, action: &Action) -> bool {
        // The path of the network shows the private keys of Ingresses, which no join token may read.
        let is_path = matches!(action.target, Target::Path(_));
        if self.common.allows(action) && !(is_path && node == NodeUser::Shared) {
            return true;
        }
        let (NodeUser::Named(own), Some(object)) = (node, named(action)) else { return false };
        object == CUSTOM_DNS || self.graph.has_now(|edges| edges.is_named_on(own, &object))
    }

    async fn may(
        &self,
        node: NodeUser<'_>,
        action: &Action,
        fields: &FieldSelector,
    ) -> Result<bool, Error> {
        if self.may_now(node, action) {
            return Ok(true);
        }
        if let Some(object) = named(action) {
            return Ok(
                self.needs(node, &object).await? || self.is_driver_secret(node, action).await?
            );
        }
        if matches!(&action.target, Target::Path(path) if path == NODE_ADDRESSES) {
            return Ok(action.verb == "get" && self.is_registered(node).await?);
        }
        if matches!(&action.target, Target::Path(path) if path == TUNNEL_RELAY) {
            return Ok(action.verb == "get" && self.reaches_others(node).await?);
        }
        let Target::Resource(target) = &action.target else { return Ok(false) };
        let (verb, part) = (action.verb.as_str(), target.subresource.as_str());
        match (target.group.as_str(), target.resource.as_str(), part) {
            ("", "nodes", "")
            | ("quorate.dev", "nodeusages", "")
            | ("storage.k8s.io", "csinodes", "") => match verb {
                // `restriction` checks the owner when the object is known.
                "create" => Ok(true),
                "get" | "list" | "watch" if target.resource == "nodes" => {
                    Ok(self.is(node, &target.name).await? || self.reaches_others(node).await?)
                }
                "get" | "list" | "patch" | "update" | "watch" => self.is(node, &target.name).await,
                _ => Ok(false),
            },
            ("", "nodes", "status") if matches!(verb, "patch" | "update") => {
                self.is(node, &target.name).await
            }
            ("coordination.k8s.io", "leases", "") if target.namespace == LEASES => match verb {
                "create" => Ok(true),
                "delete" | "get" | "patch" | "update" => self.is(node, &target.name).await,
                _ => Ok(false),
            },
            ("", "pods", _) => self.may_pod(node, verb, target, fields).await,
            ("", "persistentvolumes", "") => self.may_volume(node, verb, target).await,
            ("storage.k8s.io", "volumeattachments", "") if verb == "get" => {
                self.may_get_attachment(node, target).await
            }
            _ => Ok(false),
        }
    }

    /// Whether a name is that of the node.
    pub(super) async fn is(&self, node: NodeUser<'_>, name: &str) -> Result<bool, Error> {
        match node {
            _ if name.is_empty() => Ok(false),
            NodeUser::Named(own) => Ok(own == name),
            NodeUser::Shared => shares_token(&self.objects, name).await,
        }
    }

    async fn may_pod(
        &self,
        node: NodeUser<'_>,
        verb: &str,
        target: &ResourceAction,
        fields: &FieldSelector,
    ) -> Result<bool, Error> {
        match (target.subresource.as_str(), verb) {
            ("", "create") => Ok(true),
            ("", "list" | "watch") if target.name.is_empty() => {
                self.is(node, fields.required("spec.nodeName").unwrap_or_default()).await
            }
            ("", "delete" | "get" | "list" | "watch")
            | ("status", "patch" | "update")
            | ("eviction" | "keyvalue", "create") => {
                let pod = ObjectKey::namespaced(target.namespace.as_str(), target.name.as_str());
                self.has_pod(node, &pod).await
            }
            _ => Ok(false),
        }
    }

    /// Whether the node has a Node object.
    async fn is_registered(&self, node: NodeUser<'_>) -> Result<bool, Error> {
        let NodeUser::Named(name) = node else { return Ok(false) };
        Ok(get_local(&self.objects, "Node", &ObjectKey::cluster(name)).await?.is_some())
    }

    /// Whether other machines can reach the pods of this node. Such a node reads other nodes to find their pods.
    async fn reaches_others(&self, node: NodeUser<'_>) -> Result<bool, Error> {
        let NodeUser::Named(name) = node else { return Ok(false) };
        let object = get_local(&self.objects, "Node", &ObjectKey::cluster(name)).await?;
        let range = object.as_ref().and_then(|object| object.pointer("/spec/podCIDR")?.as_str());
        let first = range.and_then(|range| range.split('/').next()?.parse::<IpAddr>().ok());
        Ok(first.is_some_and(|first| !first.is_loopback()))
    }

    /// Whether a pod is bound to the node. A negative answer is checked with the store, because the node's agent
    /// would give up the pod.
    pub(super) async fn has_pod(&self, node: NodeUser<'_>, pod: &ObjectKey) -> Result<bool, Error> {
        let known = self.graph.look(|edges| edges.node_of(pod).map(str::to_owned)).await?;
        if self.is(node, &known.unwrap_or_default()).await? {
            return Ok(true);
        }
        let found = match self.objects.get(&GroupKind::new("", "Pod"), pod).await {
            Err(error) if error.is_not_found() => return Ok(false),
            found => found?,
        };
        let bound = view::spec(&found).node_name();
        self.is(node, bound.unwrap_or_default()).await
    }

    /// Whether a pod of the node refers to an object.
    async fn needs(&self, node: NodeUser<'_>, object: &str) -> Result<bool, Error> {
        let nodes = match node {
            NodeUser::Named(own) => {
                let is_own = |edges: &Edges| edges.is_named_on(own, object).then_some(());
                return Ok(self.graph.find(is_own).await?.is_some());
            }
            NodeUser::Shared => {
                let any =
                    |edges: &Edges| Some(edges.nodes_of(object)).filter(|nodes| !nodes.is_empty());
                self.graph.find(any).await?.unwrap_or_default()
            }
        };
        for name in nodes {
            if shares_token(&self.objects, &name).await? {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Whether the action gets a Secret that a CSI driver needs on the node, for the volume of one of its pods.
    async fn is_driver_secret(&self, node: NodeUser<'_>, action: &Action) -> Result<bool, Error> {
        let (NodeUser::Named(own), Target::Resource(secret)) = (node, &action.target) else {
            return Ok(false);
        };
        if action.verb != "get" || secret.resource != "secrets" {
            return Ok(false);
        }
        let is = |it: &Value, namespace: &str, name: &str| {
            it["namespace"] == namespace && it["name"] == name
        };
        for key in self.graph.look(|edges| Some(edges.claims_on(own))).await?.unwrap_or_default() {
            let claim = get_local(&self.objects, "PersistentVolumeClaim", &key).await?;
            let Some(name) = claim.as_ref().and_then(|it| it.pointer("/spec/volumeName")?.as_str())
            else {
                continue;
            };
            let volume =
                get_local(&self.objects, "PersistentVolume", &ObjectKey::cluster(name)).await?;
            let Some(spec) = volume.as_ref().and_then(|it| it.body.get("spec")) else { continue };
            let mut fields =
                ["nodeExpandSecretRef", "nodePublishSecretRef", "nodeStageSecretRef"].into_iter();
            // Anybody can name a volume in a claim.
            if is(&spec["claimRef"], key.namespace.as_deref().unwrap_or_default(), &key.name)
                && fields.any(|field| is(&spec["csi"][field], &secret.namespace, &secret.name))
            {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// A node reads the attachments of the volumes that it may read. They may still be those to another node.
    async fn may_get_attachment(
        &self,
        node: NodeUser<'_>,
        target: &ResourceAction,
    ) -> Result<bool, Error> {
        let kind = GroupKind::new("storage.k8s.io", "VolumeAttachment");
        let attachment = match self.objects.get(&kind, &ObjectKey::cluster(&target.name)).await {
            Err(error) if error.is_not_found() => return Ok(true),
            found => found?,
        };
        let name = attachment.pointer("/spec/source/persistentVolumeName").and_then(Value::as_str);
        let volume = ResourceAction {
            name: name.unwrap_or_default().to_owned(),
            ..ResourceAction::default()
        };
        self.may_volume(node, "get", &volume).await
    }

    /// A node reads the volumes behind the claims of its pods. It also releases its own local volumes, once their
    /// claims are gone.
    async fn may_volume(
        &self,
        node: NodeUser<'_>,
        verb: &str,
        target: &ResourceAction,
    ) -> Result<bool, Error> {
        let writes = matches!(verb, "patch" | "update");
        if !writes && !READ.contains(&verb) {
            return Ok(false);
        }
        if node == NodeUser::Shared {
            // Nodes of earlier releases watch all volumes.
            return Ok(true);
        }
        let key = ObjectKey::cluster(target.name.as_str());
        let found = match target.name.as_str() {
            "" => return Ok(false),
            _ => get_local(&self.objects, "PersistentVolume", &key).await?,
        };
        // A node may learn that a volume is gone, but nothing about a new one.
        let Some(volume) = found else { return Ok(!writes && verb != "watch") };
        if matches!(node, NodeUser::Named(own) if lies_on(&volume, own)) {
            return Ok(true);
        }
        let text = |pointer: &str| volume.pointer(pointer).and_then(Value::as_str);
        let claim = text("/spec/claimRef/namespace").zip(text("/spec/claimRef/name"));
        match claim.filter(|_| !writes) {
            Some((namespace, name)) => {
                self.needs(node, &place("PersistentVolumeClaim", namespace, name)).await
            }
            None => Ok(false),
        }
    }
}

/// The graph's name for the object of an action, if the action is allowed to nodes whose pods refer to it.
fn named(action: &Action) -> Option<String> {
    let Target::Resource(target) = &action.target else { return None };
    let (verb, reads) = (action.verb.as_str(), READ.contains(&action.verb.as_str()));
    let resource = (target.group.as_str(), target.resource.as_str(), target.subresource.as_str());
    let kind = match resource {
        ("", "secrets", "") if reads => "Secret",
        ("", "configmaps", "") if reads => "ConfigMap",
        ("", "persistentvolumeclaims", "") if reads => "PersistentVolumeClaim",
        ("", "persistentvolumeclaims", "status") if verb == "update" => "PersistentVolumeClaim",
        ("", "serviceaccounts", "") if verb == "get" => "ServiceAccount",
        ("", "serviceaccounts", "token") if verb == "create" => "ServiceAccount",
        _ => return None,
    };
    Some(place(kind, &target.namespace, &target.name))
}

/// A join token can request a certificate, and ask who it is.
fn of_join_token(action: &Action) -> Verdict {
    let Target::Resource(target) = &action.target else { return Verdict::NoOpinion(String::new()) };
    match (action.verb.as_str(), target.group.as_str(), target.combined().as_str()) {
        ("create", "certificates.k8s.io", "certificatesigningrequests") => {
            Verdict::Allow(String::new())
        }
        ("create", "authentication.k8s.io", "selfsubjectreviews")
        | ("create", "authorization.k8s.io", "selfsubjectaccessreviews") => {
            Verdict::NoOpinion(String::new())
        }
        _ => Verdict::Deny("a join token can only request the certificate of a node".to_owned()),
    }
}

/// Whether a volume is local to this node.
fn lies_on(volume: &Object, node: &str) -> bool {
    let required = volume.pointer("/spec/nodeAffinity/required").cloned();
    let required = required.and_then(|it| serde_json::from_value::<NodeSelector>(it).ok());
    let hostname = BTreeMap::from([("kubernetes.io/hostname".to_owned(), node.to_owned())]);
    volume.pointer("/spec/local").is_some()
        && required.is_some_and(|required| selects_node(&required, node, &hostname))
}

#[async_impl]
impl Authorizer for NodeAuthorizer {
    async fn authorize(&self, user: &User, action: &Action) -> Result<Verdict, Error> {
        self.authorize_selected(user, action, &FieldSelector::default()).await
    }

    async fn authorize_selected(
        &self,
        user: &User,
        action: &Action,
        fields: &FieldSelector,
    ) -> Result<Verdict, Error> {
        if is_join_token(user) {
            return Ok(of_join_token(action));
        }
        let Some(node) = NodeUser::of(user) else { return Ok(Verdict::NoOpinion(String::new())) };
        if self.may(node, action, fields).await? {
            return Ok(Verdict::Allow(String::new()));
        }
        let reason = match &action.target {
            Target::Path(_) => String::new(),
            Target::Resource(_) => {
                format!("no relationship found between {} and this object", user.name)
            }
        };
        Ok(Verdict::NoOpinion(reason))
    }

    fn allows_now(&self, user: &User, action: &Action) -> Option<bool> {
        let Some(node) = NodeUser::of(user) else {
            return (!is_join_token(user)).then_some(false);
        };
        self.may_now(node, action).then_some(true)
    }

    async fn rules(&self, user: &User, _: &str) -> Result<Option<Vec<Rule>>, Error> {
        // The permissions of a node depend on its pods, so rules cannot list them.
        Ok(if NodeUser::of(user).is_some() { None } else { Some(Vec::new()) })
    }
}

#[cfg(test)]
mod tests;
