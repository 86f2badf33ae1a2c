//! Pod priorities and priority classes.
//!
//! Admission sets the priority of new pods from their priority class or from the default class. The
//! reconciler creates the two classes of the system.

use crate::admission::local_read;
use crate::objects::edit;
use quorate_kinds::PriorityClass;
use quorate_macros::async_impl;
use quorate_reconcile::{CacheChange, Context, Error, Next, Reconciler, Snapshot, Watch};
use quorate_resources::{
    Admission, AdmissionRule, Change, Claims, Error as ObjectError, FieldError, Kind, Object,
    Objects, Operation,
};
use quorate_types::{GroupKind, ObjectKey};
use serde_json::{Value, json};

/// The priority classes for system components, and their values.
const SYSTEM: &[(&str, i64)] =
    &[("system-cluster-critical", 2_000_000_000), ("system-node-critical", 2_000_001_000)];

const PREEMPTS: &str = "PreemptLowerPriority";

/// The admission plugin for priorities.
#[derive(Clone, Copy, Debug)]
pub struct Priorities;

#[async_impl]
impl Admission for Priorities {
    fn name(&self) -> &'static str {
        "Priority"
    }

    fn admission_rules(&self) -> Option<Vec<AdmissionRule<'static>>> {
        Some(vec![AdmissionRule::Create("Pod")])
    }

    async fn admit(
        &self,
        objects: &Objects,
        operation: Operation,
        object: &mut Object,
        _old: Option<&Object>,
    ) -> Result<Claims, ObjectError> {
        let kind = PriorityClass::group_kind();
        let is_pod = object.group_kind() == GroupKind::new("", "Pod");
        if operation != Operation::Create || !is_pod || objects.registry().kind(&kind).is_none() {
            return Ok(Claims::default());
        }
        let name = object.pointer("/spec/priorityClassName").and_then(Value::as_str);
        let class = match name.filter(|name| !name.is_empty()) {
            Some(name) => Some(named(objects, object, name).await?),
            None => default_class(objects).await?,
        };
        fill(object, class)?;
        Ok(Claims::default())
    }
}

/// The fields of a priority class that apply to pods.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Class {
    name: String,
    value: i64,
    preemption: Option<String>,
}

impl Class {
    fn of(object: &Object) -> Self {
        let text = object.pointer("/preemptionPolicy").and_then(Value::as_str);
        Self {
            name: object.metadata.name.clone(),
            value: object.pointer("/value").and_then(Value::as_i64).unwrap_or(0),
            preemption: text.map(str::to_owned),
        }
    }
}

async fn named(objects: &Objects, pod: &Object, name: &str) -> Result<Class, ObjectError> {
    let read = async {
        match objects.get(&PriorityClass::group_kind(), &ObjectKey::cluster(name)).await {
            Err(error) if error.is_not_found() => Ok(None),
            found => found.map(|class| Some(Class::of(&class))),
        }
    };
    let class = objects.read_once(&format!("priority class {name}"), read).await?;
    if let Some(class) = &*class {
        return Ok(class.clone());
    }
    // The system classes can be used before they are stored.
    let Some(&(_, value)) = SYSTEM.iter().find(|(own, _)| *own == name) else {
        let reason = format!("no PriorityClass with name {name} was found");
        return Err(ObjectError::denied(pod, reason));
    };
    Ok(Class { name: name.to_owned(), value, preemption: Some(PREEMPTS.to_owned()) })
}

/// If there are several default classes, the lowest one counts, as in Kubernetes.
async fn default_class(objects: &Objects) -> Result<Option<Class>, ObjectError> {
    let read = async {
        // Usually there is none.
        let text = "\"globalDefault\":true";
        let all = local_read::list_with(objects, PriorityClass::group_kind(), text).await?;
        let is_default =
            |class: &&Object| class.pointer("/globalDefault") == Some(&Value::Bool(true));
        let defaults = all.iter().filter(is_default).map(Class::of);
        let lowest = defaults.min_by_key(|class| class.value);
        Ok::<Option<Class>, ObjectError>(lowest)
    };
    let class = objects.read_once("default priority class", read).await?;
    Ok(Option::clone(&class))
}

fn fill(pod: &mut Object, class: Option<Class>) -> Result<(), ObjectError> {
    let value = class.as_ref().map_or(0, |class| class.value);
    let given = pod.pointer("/spec/priority").and_then(Value::as_i64);
    if given.is_some_and(|given| given != value) {
        let message = format!("must be {value} or left out: it follows from priorityClassName");
        let causes = vec![FieldError::invalid("spec.priority", message)];
        return Err(ObjectError::Invalid { kind: pod.group_kind(), key: pod.key(), causes });
    }
    edit::set_field(pod, &["spec", "priority"], json!(value));
    let given = pod.pointer("/spec/preemptionPolicy").and_then(Value::as_str);
    let of_class = class.as_ref().and_then(|class| class.preemption.as_deref());
    let policy = json!(of_class.or(given).unwrap_or(PREEMPTS));
    edit::set_field(pod, &["spec", "preemptionPolicy"], policy);
    if let Some(class) = class {
        edit::set_field(pod, &["spec", "priorityClassName"], json!(class.name));
    }
    Ok(())
}

/// Creates the system classes.
#[derive(Clone, Copy, Debug)]
pub(crate) struct SystemClasses;

#[async_impl]
impl Reconciler for SystemClasses {
    fn name(&self) -> &'static str {
        "priorityclass"
    }

    fn watches(&self) -> Vec<Watch> {
        // Every control plane has namespaces, so this runs at its start. A deleted class is created
        // again.
        vec![
            Watch::map(GroupKind::new("", "Namespace"), both),
            Watch::map(PriorityClass::group_kind(), both),
        ]
    }

    async fn reconcile(&self, cx: &Context, key: &ObjectKey) -> Result<Next, Error> {
        let kind = PriorityClass::group_kind();
        let value = SYSTEM.iter().find(|(name, _)| *name == key.name).map(|(_, value)| *value);
        let Some(value) = value.filter(|_| cx.snapshot().object(&kind, key).is_none()) else {
            return Ok(Next::Done);
        };
        let mut class = Object::new::<PriorityClass>(ObjectKey::cluster(&key.name));
        let description = "Used for system critical pods that must run in the cluster.";
        class.body = edit::fields(json!({ "value": value, "description": description }));
        cx.commit(vec![Change::Create(class)]).await?;
        Ok(Next::Done)
    }
}

fn both(_: &Snapshot, _: &CacheChange) -> Vec<ObjectKey> {
    SYSTEM.iter().map(|(name, _)| ObjectKey::cluster(*name)).collect()
}

#[cfg(test)]
mod tests;
