//! Authorizes the reads of a node: itself, its pods, and the objects to which these refer. Writes are checked again
//! in [`super::restriction`], when their objects are known.

use super::graph::{Edges, NodeGraph, place};
use super::rules::common;
use super::{get_local, is_join_token, join_token_refusal, node_name};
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
    fn may_now(&self, node: &str, action: &Action) -> bool {
        if self.common.allows(action) {
            return true;
        }
        let Some(object) = named(action) else { return false };
        object == CUSTOM_DNS || self.graph.has_now(|edges| edges.is_named_on(node, &object))
    }

    async fn may(
        &self,
        node: &str,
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
                    Ok(target.name == node || self.reaches_others(node).await?)
                }
                "get" | "list" | "patch" | "update" | "watch" => Ok(target.name == node),
                _ => Ok(false),
            },
            ("", "nodes", "status") if matches!(verb, "patch" | "update") => {
                Ok(target.name == node)
            }
            ("coordination.k8s.io", "leases", "") if target.namespace == LEASES => match verb {
                "create" => Ok(true),
                "delete" | "get" | "patch" | "update" => Ok(target.name == node),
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

    async fn may_pod(
        &self,
        node: &str,
        verb: &str,
        target: &ResourceAction,
        fields: &FieldSelector,
    ) -> Result<bool, Error> {
        match (target.subresource.as_str(), verb) {
            ("", "create") => Ok(true),
            ("", "list" | "watch") if target.name.is_empty() => {
                Ok(fields.required("spec.nodeName") == Some(node))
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
    async fn is_registered(&self, node: &str) -> Result<bool, Error> {
        Ok(get_local(&self.objects, "Node", &ObjectKey::cluster(node)).await?.is_some())
    }

    /// Whether other machines can reach the pods of this node. Such a node reads other nodes to find their pods.
    async fn reaches_others(&self, node: &str) -> Result<bool, Error> {
        let object = get_local(&self.objects, "Node", &ObjectKey::cluster(node)).await?;
        let range = object.as_ref().and_then(|object| object.pointer("/spec/podCIDR")?.as_str());
        let first = range.and_then(|range| range.split('/').next()?.parse::<IpAddr>().ok());
        Ok(first.is_some_and(|first| !first.is_loopback()))
    }

    /// Whether a pod is bound to the node. A negative answer is checked with the store, because the node's agent
    /// would give up the pod.
    pub(super) async fn has_pod(&self, node: &str, pod: &ObjectKey) -> Result<bool, Error> {
        let known = self.graph.look(|edges| edges.node_of(pod).map(str::to_owned)).await?;
        if known.as_deref() == Some(node) {
            return Ok(true);
        }
        let found = match self.objects.get(&GroupKind::new("", "Pod"), pod).await {
            Err(error) if error.is_not_found() => return Ok(false),
            found => found?,
        };
        Ok(view::spec(&found).node_name() == Some(node))
    }

    /// Whether a pod of the node refers to an object.
    async fn needs(&self, node: &str, object: &str) -> Result<bool, Error> {
        let is_own = |edges: &Edges| edges.is_named_on(node, object).then_some(());
        Ok(self.graph.find(is_own).await?.is_some())
    }

    /// Whether the action gets a Secret that a CSI driver needs on the node, for the volume of one of its pods.
    async fn is_driver_secret(&self, node: &str, action: &Action) -> Result<bool, Error> {
        let Target::Resource(secret) = &action.target else {
            return Ok(false);
        };
        if action.verb != "get" || secret.resource != "secrets" {
            return Ok(false);
        }
        let is = |it: &Value, namespace: &str, name: &str| {
            it["namespace"] == namespace && it["name"] == name
        };
        for key in self.graph.look(|edges| Some(edges.claims_on(node))).await?.unwrap_or_default() {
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
    async fn may_get_attachment(&self, node: &str, target: &ResourceAction) -> Result<bool, Error> {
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
        node: &str,
        verb: &str,
        target: &ResourceAction,
    ) -> Result<bool, Error> {
        let writes = matches!(verb, "patch" | "update");
        if !writes && !READ.contains(&verb) {
            return Ok(false);
        }
        let key = ObjectKey::cluster(target.name.as_str());
        let found = match target.name.as_str() {
            "" => return Ok(false),
            _ => get_local(&self.objects, "PersistentVolume", &key).await?,
        };
        // A node may learn that a volume is gone, but nothing about a new one.
        let Some(volume) = found else { return Ok(!writes && verb != "watch") };
        if lies_on(&volume, node) {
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
fn of_join_token(user: &User, action: &Action) -> Verdict {
    let Target::Resource(target) = &action.target else { return Verdict::NoOpinion(String::new()) };
    match (action.verb.as_str(), target.group.as_str(), target.combined().as_str()) {
        ("create", "certificates.k8s.io", "certificatesigningrequests") => {
            Verdict::Allow(String::new())
        }
        ("create", "authentication.k8s.io", "selfsubjectreviews")
        | ("create", "authorization.k8s.io", "selfsubjectaccessreviews") => {
            Verdict::NoOpinion(String::new())
        }
        _ => Verdict::Deny(join_token_refusal(user)),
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
            return Ok(of_join_token(user, action));
        }
        let Some(node) = node_name(user) else { return Ok(Verdict::NoOpinion(String::new())) };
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
        let Some(node) = node_name(user) else {
            return (!is_join_token(user)).then_some(false);
        };
        self.may_now(node, action).then_some(true)
    }

    async fn rules(&self, user: &User, _: &str) -> Result<Option<Vec<Rule>>, Error> {
        // The permissions of a node depend on its pods, so rules cannot list them.
        Ok(if node_name(user).is_some() { None } else { Some(Vec::new()) })
    }
}

#[cfg(test)]
mod tests;
