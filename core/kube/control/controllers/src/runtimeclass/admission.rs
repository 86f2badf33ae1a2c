//! Kubernetes' admission plugin `RuntimeClass`, and the default class of pods that name none.

use super::{OCI, follows_nodes, has_plain_images};
use crate::admission::{default_class, local_read};
use crate::objects::{edit, pods};
use quorate_kinds::runtime_class::{
    self, BUILT_IN, DOCKER, IS_DEFAULT, LABEL_PREFIX, NAMESPACE_DEFAULT, PROCESS,
};
use quorate_kinds::{Namespace, Node, Pod, RuntimeClass};
use quorate_macros::async_impl;
use quorate_resources::pod::security::PodView;
use quorate_resources::pod::{RUNTIME_CLASS_ANNOTATION as ANNOTATION, quantity};
use quorate_resources::{
    Admission, AdmissionRule, Claims, Error, Kind, Object, Objects, Operation, PageRequest,
    decode_stored,
};
use quorate_store::{Consistency, KeyValue};
use quorate_types::{ObjectKey, Quantity};
use serde_json::{Value, json};
use std::collections::BTreeMap;

/// How many nodes are checked for a runtime class. In a larger cluster the check is left to the scheduler.
const MAX_NODES: usize = 100;

/// Settles the runtime class of each new pod, and adds the overhead and the scheduling constraints of that class. It
/// rejects a class that neither a RuntimeClass object nor a node provides, because the pod would never run.
#[derive(Clone, Copy, Debug)]
pub(crate) struct PodRuntimeClass;

#[async_impl]
impl Admission for PodRuntimeClass {
    fn name(&self) -> &'static str {
        "RuntimeClass"
    }

    fn admission_rules(&self) -> Option<Vec<AdmissionRule<'static>>> {
        Some(vec![AdmissionRule::Create("Pod"), AdmissionRule::Update("Pod")])
    }

    async fn admit(
        &self,
        objects: &Objects,
        operation: Operation,
        pod: &mut Object,
        old: Option<&Object>,
    ) -> Result<Claims, Error> {
        if pod.kind == "Pod" && pod.api_version == "v1" {
            // Only this plugin sets it, once.
            let kept = old.and_then(|old| old.metadata.annotations.get(ANNOTATION));
            pod.metadata.annotations.remove(ANNOTATION);
            pod.metadata.annotations.extend(kept.map(|name| (ANNOTATION.to_owned(), name.clone())));
        }
        if pod.kind == "Pod" && old.is_some_and(|old| programs(old).ne(programs(pod))) {
            check_changed(objects, pod).await?;
        }
        // The node has decided how a static pod runs.
        if operation != Operation::Create
            || pod.group_kind() != Pod::group_kind()
            || pods::is_mirror(pod)
        {
            return Ok(Claims::default());
        }
        let named = runtime_class::of(pod).map(str::to_owned);
        let is_default = named.is_none();
        let name = if is_default { default(objects, pod).await? } else { named };
        let Some(name) = name else { return Ok(Claims::default()) };
        let (key, is_built_in) = (ObjectKey::cluster(&name), BUILT_IN.contains(&name.as_str()));
        let found =
            local_read::get(objects, &RuntimeClass::group_kind(), &key, is_built_in).await?;
        let class = Option::as_ref(&found);
        let executor = class.map_or(name.as_str(), runtime_class::executor);
        if is_default && matches!(executor, DOCKER | OCI) && !has_plain_images(pod) {
            return Ok(Claims::default());
        }
        // A node with a built-in executor may still register.
        if class.is_none() && !is_built_in && !is_offered(objects, &name).await? {
            return Err(Error::denied(
                pod,
                format!("pod rejected: RuntimeClass {name:?} not found"),
            ));
        }
        if executor == PROCESS && name != PROCESS {
            check_as_process(objects, pod).await?;
        }
        if is_default && may_annotate(pod, class) {
            pod.metadata.annotations.insert(ANNOTATION.to_owned(), name);
        } else {
            edit::set_field(pod, &["spec", "runtimeClassName"], json!(name));
        }
        if let Some(class) = class {
            add_overhead(pod, class)?;
            add_scheduling(pod, class)?;
        }
        Ok(Claims::default())
    }
}

/// The default of the pod's namespace, or else that of the cluster.
async fn default(objects: &Objects, pod: &Object) -> Result<Option<String>, Error> {
    let key = ObjectKey::cluster(pod.metadata.namespace.as_deref().unwrap_or_default());
    let namespace = local_read::get(objects, &Namespace::group_kind(), &key, true).await?;
    let own =
        Option::as_ref(&namespace).and_then(|it| it.metadata.annotations.get(NAMESPACE_DEFAULT));
    if let Some(name) = own.filter(|name| !name.is_empty()) {
        return Ok(Some(name.clone()));
    }
    let read = async {
        let marked = local_read::list_with(objects, RuntimeClass::group_kind(), IS_DEFAULT).await?;
        let chosen = default_class::name(marked.iter(), IS_DEFAULT);
        let follows =
            |name: &str| marked.iter().any(|it| it.metadata.name == name && follows_nodes(it));
        let derived = [DOCKER, OCI].into_iter().find(|name| follows(name) && !follows(PROCESS));
        Ok(chosen.or(derived.map(str::to_owned)))
    };
    Ok(Option::clone(&*objects.read_once("default runtime class", read).await?))
}

/// Whether the annotation can stand for the field.
fn may_annotate(pod: &Object, class: Option<&Object>) -> bool {
    // Validation allows these only together with the field.
    let needs_field = class.is_some_and(|class| class.body.contains_key("overhead"))
        || programs(pod).any(|image| image.as_str().is_none_or(str::is_empty));
    !needs_field && pod.metadata.controller().is_none()
}

/// Whether a node has an executor of this name, or the first node may have one.
async fn is_offered(objects: &Objects, class: &str) -> Result<bool, Error> {
    if objects.registry().kind(&Node::group_kind()).is_none() {
        return Ok(true);
    }
    let mut request = PageRequest::new(Node::group_kind(), None);
    (request.consistency, request.limit) = (Consistency::Serializable, MAX_NODES);
    // Without counting the remaining nodes.
    let nodes = objects.stored_page(request).await?;
    let label = format!("{LABEL_PREFIX}{class}");
    let offers = |node: &KeyValue| {
        let node = decode_stored(node);
        node.is_ok_and(|node| node.metadata.labels.get(&label).is_some_and(|it| it == "true"))
    };
    Ok(nodes.items.is_empty() || nodes.next.is_some() || nodes.items.iter().any(offers))
}

/// What an update can change of the programs that a pod runs: images, and ephemeral containers.
fn programs(pod: &Object) -> impl Iterator<Item = &Value> {
    let lists = ["/spec/containers", "/spec/initContainers"].into_iter();
    let containers = lists.filter_map(|list| pod.pointer(list)?.as_array()).flatten();
    containers.map(|container| &container["image"]).chain(pod.pointer("/spec/ephemeralContainers"))
}

/// Checks a pod that is to run other programs than before.
async fn check_changed(objects: &Objects, pod: &Object) -> Result<(), Error> {
    let Some(name) = runtime_class::of(pod).filter(|name| !BUILT_IN.contains(name)) else {
        return Ok(());
    };
    let key = ObjectKey::cluster(name);
    let class = local_read::get(objects, &RuntimeClass::group_kind(), &key, false).await?;
    match Option::as_ref(&class).map(runtime_class::executor) {
        Some(PROCESS) => check_as_process(objects, pod).await,
        _ => Ok(()),
    }
}

/// Pod Security knows only the name of a pod's class, so it would not notice that another name stands for processes.
async fn check_as_process(objects: &Objects, pod: &Object) -> Result<(), Error> {
    let namespace = pod.metadata.namespace.as_deref().unwrap_or_default();
    let standard = objects.pod_security(namespace).await?.enforce;
    let mut process = pod.clone();
    edit::set_field(&mut process, &["spec", "runtimeClassName"], json!(PROCESS));
    match PodView::of(&process).and_then(|process| standard.violation(&process)) {
        Some(violation) => {
            Err(Error::denied(pod, format!("violates PodSecurity \"{standard}\": {violation}")))
        }
        None => Ok(()),
    }
}

fn add_overhead(pod: &mut Object, class: &Object) -> Result<(), Error> {
    let Some(fixed) = class.pointer("/overhead/podFixed") else { return Ok(()) };
    let own = pod.pointer("/spec/overhead").map(amounts).unwrap_or_default();
    if !own.is_empty() && own != amounts(fixed) {
        let reason = "pod rejected: Pod's Overhead doesn't match RuntimeClass's defined Overhead";
        return Err(Error::denied(pod, reason));
    }
    edit::set_field(pod, &["spec", "overhead"], fixed.clone());
    Ok(())
}

fn amounts(list: &Value) -> BTreeMap<&String, Option<Quantity>> {
    list.as_object().into_iter().flatten().map(|(name, amount)| (name, quantity(amount))).collect()
}

fn add_scheduling(pod: &mut Object, class: &Object) -> Result<(), Error> {
    let Some(spec) = pod.body.get_mut("spec") else { return Ok(()) };
    let Some(scheduling) = class.body.get("scheduling") else { return Ok(()) };
    for (label, value) in scheduling["nodeSelector"].as_object().into_iter().flatten() {
        if let Some(own) = spec["nodeSelector"].get(label).filter(|own| *own != value) {
            let reason = format!(
                "conflict: runtimeClass.scheduling.nodeSelector[{label}] = {value}; \
                 pod.spec.nodeSelector[{label}] = {own}"
            );
            return Err(Error::denied(pod, reason));
        }
        edit::set(spec, &["nodeSelector", label], value.clone());
    }
    for toleration in scheduling["tolerations"].as_array().into_iter().flatten() {
        if !spec["tolerations"].as_array().is_some_and(|own| own.contains(toleration)) {
            edit::push(spec, "tolerations", toleration.clone());
        }
    }
    Ok(())
}
