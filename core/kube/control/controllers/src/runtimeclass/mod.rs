//! The runtime class controller: derives the cluster's default runtime class from its nodes.
//!
//! It marks the RuntimeClass `docker` once a node has a container engine and no node could run a plain image name in
//! another way, and the RuntimeClass `process` once a node has a directory of programs. Admission takes `docker` as the
//! default if only that is marked, unless an administrator has chosen one.
//!
//! Guarantees: marks are never removed, so the name of a local program does not become that of an image in a public
//! registry when its node goes away. Pods that were created before `docker` became the default, and that no node can run,
//! are replaced if they have a controller.

mod admission;

pub(crate) use admission::PodRuntimeClass;

use crate::objects::amounts::containers;
use crate::objects::separate_commits::commit_separately;
use crate::objects::{edit, pods};
use quorate_kinds::runtime_class::{self, DOCKER, IS_DEFAULT, ImageSource, OCI, PROCESS};
use quorate_kinds::{Node, Pod, RuntimeClass};
use quorate_macros::async_impl;
use quorate_reconcile::{CacheChange, Context, Error, Next, Reconciler, Snapshot, Watch};
use quorate_resources::derived::Multimap;
use quorate_resources::{Change, Error as ObjectError, Kind, Object, Objects, PageRequest};
use quorate_seams::sync::Mutex;
use quorate_types::ObjectKey;
use serde_json::json;
use std::sync::Arc;

/// The value of [`IS_DEFAULT`] that this controller sets.
const AUTO: &str = "auto";
/// The label of nodes with the executor `oci`.
const HAS_OCI: &str = "quorate.dev/runtime-oci";
/// The two keys of this controller.
const NODES: &str = "nodes";
const PODS: &str = "pods";

/// The controller.
#[derive(Clone, Copy, Debug)]
pub(crate) struct DefaultRuntimeClass;

#[async_impl]
impl Reconciler for DefaultRuntimeClass {
    fn name(&self) -> &'static str {
        "runtimeclass"
    }

    fn watches(&self) -> Vec<Watch> {
        let keys = |name, wanted: bool| Vec::from_iter(wanted.then(|| ObjectKey::cluster(name)));
        let nodes = Mutex::new(NodesByMeans::default());
        vec![
            Watch::map(Node::group_kind(), move |_, change| {
                keys(NODES, is_first_or_last(&mut nodes.lock(), change))
            }),
            Watch::map(RuntimeClass::group_kind(), |_, _| {
                [NODES, PODS].map(ObjectKey::cluster).into()
            }),
            Watch::map(Pod::group_kind(), move |_, _| keys(PODS, true)).only_if(is_late),
        ]
    }

    async fn reconcile(&self, cx: &Context, key: &ObjectKey) -> Result<Next, Error> {
        let snapshot = cx.snapshot();
        let changes = if key.name == NODES {
            let nodes: Vec<_> =
                snapshot.objects(&Node::group_kind()).map(|node| means(&node)).collect();
            let has_oci = nodes.iter().any(|(_, oci)| *oci)
                && nodes.iter().all(|(source, _)| source.is_some());
            class_of(nodes.iter().map(|(source, _)| *source))
                .or(has_oci.then_some(OCI))
                .and_then(|name| mark(name, class(snapshot, name)))
                .into_iter()
                .collect()
        } else if let Some(docker) = derived_class(snapshot) {
            let all = snapshot.scan(&Pod::group_kind());
            all.filter(|pod| is_stuck(pod, &docker)).map(|pod| edit::deletion(&pod)).collect()
        } else {
            Vec::new()
        };
        commit_separately(cx, changes).await?;
        Ok(Next::Done)
    }
}

/// In a cluster without nodes, derives the default runtime class from a node that is about to register. Pods that are
/// created right after the start of a cluster then get it, too.
///
/// # Errors
/// The store failed.
pub async fn expect_node(objects: &Objects, source: ImageSource) -> Result<(), ObjectError> {
    let Some(name) = class_of([Some(source)].into_iter()) else { return Ok(()) };
    expect_class(objects, name).await
}

/// Like [`expect_node`], for a node that has the executor `oci` and no other source of images.
///
/// # Errors
/// The store failed.
pub async fn expect_oci_node(objects: &Objects) -> Result<(), ObjectError> {
    expect_class(objects, OCI).await
}

async fn expect_class(objects: &Objects, name: &str) -> Result<(), ObjectError> {
    let mut nodes = PageRequest::new(Node::group_kind(), None);
    nodes.limit = 1;
    if !objects.stored_page(nodes).await?.items.is_empty() {
        return Ok(());
    }
    match objects.create(marked(name)).await {
        Err(error) if !error.is_already_exists() => Err(error),
        _ => Ok(()),
    }
}

/// The source of a node, and whether it has the executor `oci`.
fn means(node: &Object) -> (Option<ImageSource>, bool) {
    (ImageSource::of(node), node.metadata.labels.contains_key(HAS_OCI))
}

/// The nodes by their [`means`], with the source as its label.
type NodesByMeans = Multimap<(Option<&'static str>, bool), ObjectKey>;

/// Records a change. Returns whether the node is the first with its new means, or was the last with its old ones. Only
/// that can change the default, so the other nodes of a large cluster do not each cause a look at all.
fn is_first_or_last(nodes: &mut NodesByMeans, change: &CacheChange) -> bool {
    let [old, new] = [&change.old, &change.new].map(|node| {
        let (source, has_oci) = means(node.as_deref()?);
        Some((source.map(ImageSource::as_str), has_oci))
    });
    if old == new {
        return false;
    }
    let was_last = old.is_some_and(|old| nodes.remove(&old, &change.key));
    let is_first = new.is_some_and(|new| nodes.insert(new, change.key.clone()));
    was_last || is_first
}

/// The class that plain image names stand for on nodes with these sources, if that is certain.
fn class_of(sources: impl Iterator<Item = Option<ImageSource>>) -> Option<&'static str> {
    let sources: Vec<_> = sources.collect();
    if sources.contains(&Some(ImageSource::Directory)) {
        return Some(PROCESS);
    }
    (sources.contains(&Some(ImageSource::Engine)) && !sources.contains(&None)).then_some(DOCKER)
}

fn class(snapshot: &Snapshot, name: &str) -> Option<Arc<Object>> {
    snapshot.object(&RuntimeClass::group_kind(), &ObjectKey::cluster(name))
}

fn marked(name: &str) -> Object {
    let mut class = Object::new::<RuntimeClass>(ObjectKey::cluster(name));
    class.metadata.annotations.insert(IS_DEFAULT.to_owned(), AUTO.to_owned());
    class.body.insert("handler".to_owned(), json!(name));
    class
}

/// The write that marks a class, unless it says already whether it is the default.
fn mark(name: &str, present: Option<Arc<Object>>) -> Option<Change> {
    let Some(present) = present else { return Some(Change::Create(marked(name))) };
    let mut class = (*present).clone();
    class.metadata.annotations.entry(IS_DEFAULT.to_owned()).or_insert_with(|| AUTO.to_owned());
    edit::update(&present, class)
}

fn follows_nodes(class: &Object) -> bool {
    class.metadata.annotations.get(IS_DEFAULT).is_some_and(|mark| mark == AUTO)
}

/// The class `docker` or else `oci`, if no node can run plain image names in another way.
fn derived_class(snapshot: &Snapshot) -> Option<Arc<Object>> {
    let derived = [DOCKER, OCI]
        .into_iter()
        .filter_map(|name| class(snapshot, name))
        .find(|class| follows_nodes(class))?;
    class(snapshot, PROCESS).is_none().then_some(derived)
}

/// Whether no image of a pod is the URL of a program, such as `file:///bin/sh`.
fn has_plain_images(pod: &Object) -> bool {
    let mut all = containers(pod, "initContainers").chain(containers(pod, "containers"));
    !all.any(|container| container["image"].as_str().is_some_and(|image| image.contains("://")))
}

/// Whether a pod cannot run because it is older than the default class, and its controller would replace it.
fn is_stuck(pod: &Object, docker: &Object) -> bool {
    runtime_class::of(pod).is_none()
        && pod.metadata.creation_timestamp <= docker.metadata.creation_timestamp
        && pod.metadata.controller().is_some()
        && pods::phase(pod) == "Pending"
        && has_plain_images(pod)
        && !(pod.metadata.is_deleting() || pods::is_mirror(pod))
}

/// Whether a pod was admitted before there was a default class, but stored afterwards.
fn is_late(snapshot: &Snapshot, change: &CacheChange) -> bool {
    let (None, Some(pod)) = (&change.old, &change.new) else { return false };
    derived_class(snapshot).is_some_and(|docker| is_stuck(pod, &docker))
}

#[cfg(test)]
mod tests;
