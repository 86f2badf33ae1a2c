//! How objects are created and changed. Pure: no store, no clock, no randomness.
//!
//! There are two steps, with admission in between: `create`, `update`, `status` and [`remove::delete`] build
//! the new object; [`finish`] validates it and decides what is written.

use super::{generation, pod_update, remove, stored};
use crate::canonical::list_items;
use crate::custom::Scope;
use crate::kind::complete::{complete, complete_after, complete_status, drop_transient, read};
use crate::kind::{codec, validate};
use crate::object::nesting;
use crate::{Error, FieldError, KindInfo, Metadata, Object, Operation, Uid, canonical};
use serde_json::{Map, Value};
use std::sync::Arc;

/// The effect of a change on the store.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Effect {
    /// The object is written.
    Put,
    /// The object is deleted.
    Remove,
    /// The object is unchanged.
    Keep,
}

/// A change that is being prepared.
#[derive(Clone, Debug)]
pub(super) struct PlannedChange<'i> {
    /// The kind's rules.
    pub(super) info: &'i KindInfo,
    /// The operation for admission; `None` for status updates, which are not subject to admission.
    pub(super) operation: Option<Operation>,
    /// The object before; `None` for creations.
    pub(super) old: Option<Arc<Object>>,
    /// The object as it is stored, if `old` differs from that because it has today's form and defaults.
    pub(super) stored: Option<Arc<Object>>,
    /// Whether a status update comes from a client. It may then change metadata, and is validated also if
    /// the kind is built in.
    pub(super) is_requested: bool,
    /// The object after the change; for a deletion its last state.
    pub(super) next: Object,
    /// Whether the caller has given the version that the change is based on, so that a later change is a
    /// conflict.
    pub(super) pinned: bool,
    /// Whether the name was generated, so that another name is tried if it exists.
    pub(super) generated: bool,
    /// Whether the body, but for a pod's node, was taken over from the stored object, in the form that it has there.
    pub(super) keeps_body: bool,
}

impl<'i> PlannedChange<'i> {
    pub(super) fn new(
        info: &'i KindInfo,
        operation: Option<Operation>,
        old: Option<Arc<Object>>,
        next: Object,
        pinned: bool,
    ) -> Self {
        let (stored, is_requested, generated) = (None, false, false);
        Self {
            info,
            operation,
            old,
            stored,
            is_requested,
            next,
            pinned,
            generated,
            keeps_body: false,
        }
    }
}

/// The generated values of a new object.
#[derive(Clone, Debug)]
pub(super) struct Generated {
    pub(super) uid: Uid,
    pub(super) suffix: String,
    pub(super) now: String,
}

/// The longest prefix of a generated name: 63 characters without the suffix of five.
const MAX_GENERATED_BASE: usize = 58;

pub(super) fn create(
    info: &KindInfo,
    mut object: Object,
    drawn: Generated,
    is_requested: bool,
) -> Result<PlannedChange<'_>, Error> {
    if object.metadata.resource_version.is_some() {
        let message = "must not be set on objects to be created";
        let fault = FieldError::invalid("metadata.resourceVersion", message);
        return Err(Error::invalid(&object, vec![fault]));
    }
    check_api_version(info, &object, None)?;
    let generated = generate_name(&mut object.metadata, &drawn.suffix);
    object.metadata.uid = Some(drawn.uid);
    object.metadata.creation_timestamp = Some(drawn.now);
    object.metadata.deletion_timestamp = None;
    object.metadata.deletion_grace_period_seconds = None;
    // A kubelet registers its node together with the status.
    let registers = is_requested && info.group.is_empty() && info.kind == "Node";
    if info.status && !registers {
        // Kubernetes decodes the status before it ignores it.
        let is_decoded = is_requested && info.is_built_in() && object.body.contains_key("status");
        if is_decoded {
            nesting::check(&object)?;
            if let Some(fault) = read(info, &mut object, None) {
                return Err(Error::invalid(&object, vec![fault]));
            }
        }
        object.body.remove("status");
    }
    let mut object = info.to_own_version(object, None)?;
    object.metadata.generation = generation::first(info, &object);
    complete(info, &mut object)?;
    codec::refuse_ignored(info, &object, None)?;
    let planned = PlannedChange::new(info, Some(Operation::Create), None, object, true);
    Ok(PlannedChange { generated, ..planned })
}

fn generate_name(metadata: &mut Metadata, suffix: &str) -> bool {
    let Some(base) = metadata.generate_name.as_ref().filter(|_| metadata.name.is_empty()) else {
        return false;
    };
    let base: String = base.chars().take(MAX_GENERATED_BASE).collect();
    metadata.name = base + suffix;
    true
}

pub(super) fn update<'i>(
    info: &'i KindInfo,
    mut object: Object,
    old: Arc<Object>,
    given_old: bool,
) -> Result<PlannedChange<'i>, Error> {
    let pinned = given_old || object.metadata.resource_version.is_some();
    same_version(&object, &old)?;
    check_api_version(info, &object, Some(&old))?;
    let (new, before) = (&mut object.metadata, &old.metadata);
    new.uid.clone_from(&before.uid);
    new.resource_version = before.resource_version;
    new.creation_timestamp.clone_from(&before.creation_timestamp);
    new.generation = before.generation;
    new.deletion_timestamp.clone_from(&before.deletion_timestamp);
    new.deletion_grace_period_seconds = before.deletion_grace_period_seconds;
    if new.generate_name.is_none() {
        new.generate_name.clone_from(&before.generate_name);
    }
    if new.managed_fields.is_empty() {
        new.managed_fields.clone_from(&before.managed_fields);
    }
    if object.api_version != old.api_version {
        object = info.to_own_version(object, Some(&old))?;
    }
    if info.status {
        set_status(&mut object.body, old.body.get("status"));
    }
    drop_transient(&mut object);
    if pod_update::is_complete(info, &mut object, &old) {
        let planned = PlannedChange::new(info, Some(Operation::Update), Some(old), object, pinned);
        return Ok(PlannedChange { keeps_body: true, ..planned });
    }
    let is_refused = || info.check_decodable(&old).is_err() || list_items::check(&old).is_err();
    if object.body == old.body && is_refused() {
        // Labels and finalizers can be changed, so that the object can be deleted.
        object.api_version.clone_from(&old.api_version);
    } else {
        object = info.to_own_version(object, None)?;
        complete_after(info, &mut object, Some(&old))?;
        codec::refuse_ignored(info, &object, Some(&old))?;
    }
    // Nothing runs yet that a new form could disturb.
    let is_binding = given_old && generation::is_binding(&object, &old);
    // The new body has today's form, and the metadata of a pod has no defaults.
    let is_current = object.kind == "Pod" && object.body == old.body;
    let (old, stored) =
        match (!is_binding && !is_current).then(|| stored::renewed(info, &old)).flatten() {
            Some(renewed) => (renewed, Some(old)),
            None => (old, None),
        };
    let planned = PlannedChange::new(info, Some(Operation::Update), Some(old), object, pinned);
    Ok(PlannedChange { stored, ..planned })
}

pub(super) fn status<'i>(
    info: &'i KindInfo,
    mut object: Object,
    old: Arc<Object>,
    given_old: bool,
    is_requested: bool,
) -> Result<PlannedChange<'i>, Error> {
    let pinned = given_old || object.metadata.resource_version.is_some();
    same_version(&object, &old)?;
    check_api_version(info, &object, Some(&old))?;
    if object.api_version != old.api_version && info.converts(&object.api_version) {
        object = info.to_own_version(object, Some(&old))?;
    }
    if !info.status {
        let message = format!("objects of kind {} have no status", info.kind);
        return Err(Error::invalid(&object, vec![FieldError::invalid("status", message)]));
    }
    if !generation::desires_same(info, &object, &old) {
        let kept = generation::desired(info, &old).map(|(name, it)| (name.clone(), it.clone()));
        object.body = kept.chain(object.body.remove_entry("status")).collect();
    }
    let mut next = old.with_body(object.body);
    let (new, given) = (&mut next.metadata, object.metadata);
    new.managed_fields = given.managed_fields;
    if new.managed_fields.is_empty() {
        new.managed_fields.clone_from(&old.metadata.managed_fields);
    }
    if is_requested {
        // The API server has reset what the kind does not allow.
        (new.labels, new.annotations) = (given.labels, given.annotations);
        (new.finalizers, new.owner_references) = (given.finalizers, given.owner_references);
    }
    let mut next = info.to_own_version(next, None)?;
    complete_status(info, &mut next, &old)?;
    stored::restore_spec(info, &mut next, &old);
    Ok(PlannedChange { is_requested, ..PlannedChange::new(info, None, Some(old), next, pinned) })
}

fn set_status(body: &mut Map<String, Value>, status: Option<&Value>) {
    match status {
        _ if body.get("status") == status => {}
        Some(status) => drop(body.insert("status".to_owned(), status.clone())),
        None => drop(body.remove("status")),
    }
}

/// Fails if the object is not the one that was read.
pub(super) fn same_version(object: &Object, old: &Object) -> Result<(), Error> {
    let (new, before) = (&object.metadata, &old.metadata);
    if new.uid.is_some() && new.uid != before.uid {
        return Err(Error::conflict(object, "it was deleted and created again (uid differs)"));
    }
    match (new.resource_version, before.resource_version) {
        (Some(given), Some(current)) if given != current => {
            let reason = format!("resource version is {current}, {given} was given");
            Err(Error::conflict(object, reason))
        }
        _ => Ok(()),
    }
}

/// Fails if the object is in a version that only a webhook can convert to the stored one: only the API server calls
/// it. An object that was stored in an older version stays in that.
pub(super) fn check_api_version(
    info: &KindInfo,
    object: &Object,
    old: Option<&Object>,
) -> Result<(), Error> {
    let is_same = old.is_some_and(|old| old.api_version == object.api_version);
    if is_same || !info.needs_webhook(object) {
        return Ok(());
    }
    let message = format!(
        "{:?} has to be converted to {:?}, and only the API server calls the webhook for that",
        object.api_version,
        info.api_version()
    );
    Err(Error::invalid(object, vec![FieldError::invalid("apiVersion", message)]))
}

/// Validates the object and decides what is written.
pub(super) fn finish(step: &mut PlannedChange<'_>) -> Result<Effect, Error> {
    if let Some(old) = &step.old
        && step.keeps_body
        && !pod_update::keeps_body(&step.next, old)
    {
        // Admission has changed the body after all.
        step.keeps_body = false;
        if let Some(renewed) = stored::renewed(step.info, old) {
            step.info.normalize(&mut step.next);
            step.stored = step.old.replace(renewed);
        }
    }
    let (info, old) = (step.info, step.old.clone());
    if let (Some(Operation::Delete), Some(old)) = (step.operation, &old) {
        return Ok(remove::effect(info, old, &step.next));
    }
    if step.operation.is_some() && info.custom.is_none() && !step.keeps_body {
        // Admission may have added fields.
        canonical::canonicalize(&mut step.next);
    }
    let sets_metadata = step.operation.is_some() || step.is_requested;
    let effect = match &old {
        Some(_) if sets_metadata && remove::may_go(info, &step.next) => Effect::Remove,
        Some(old) if step.next == **old => Effect::Keep,
        _ => Effect::Put,
    };
    if effect == Effect::Put {
        // A new status, defaults and admission may have added levels.
        nesting::check(&step.next)?;
        if let Some(old) = old.as_deref().filter(|_| step.operation.is_some()) {
            step.next.metadata.generation = generation::next(info, &step.next, old);
        }
    }
    // A transition rule may demand a change.
    if effect == Effect::Put || (effect == Effect::Keep && info.is_defined()) {
        let faults = if sets_metadata || !info.is_built_in() { faults(step) } else { Vec::new() };
        if !faults.is_empty() {
            return Err(Error::invalid(&step.next, faults));
        }
    }
    if let (Some(old), Some(stored)) = (&old, &step.stored) {
        stored::restore(info, &mut step.next, old, stored);
    }
    Ok(effect)
}

fn faults(step: &PlannedChange<'_>) -> Vec<FieldError> {
    let (info, next, old) = (step.info, &step.next, step.old.as_deref());
    let is_status = step.operation.is_none();
    let mut faults = if is_status && !step.is_requested {
        Vec::new()
    } else {
        validate::common(info, next, old)
    };
    let scope = if is_status { Scope::Status } else { Scope::Object };
    faults.extend(match old.filter(|old| info.check_decodable(old).is_err()) {
        None => info.faults_in(scope, next, old),
        // The kind's rules rely on its type.
        Some(undecodable) if undecodable.body == next.body => Vec::new(),
        Some(_) => info.faults_in(scope, next, None),
    });
    faults
}
