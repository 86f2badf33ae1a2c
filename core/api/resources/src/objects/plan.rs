//! How objects are created and changed. Pure: no store, no clock, no randomness.
//!
//! There are two steps, with admission in between: `create`, `update`, `status` and [`remove::delete`] build
//! the new object; [`finish`] validates it and decides what is written.

use super::{generation, pod_update, remove};
use crate::canonical::list_items;
use crate::kind::codec::{self, Codec};
use crate::kind::validate;
use crate::legacy::former;
use crate::object::{metadata, nesting};
use crate::{
    Error, FieldError, FieldReason, KindInfo, Metadata, Object, Operation, Uid, canonical, field,
};
use serde_json::{Map, Value};
use std::panic::{AssertUnwindSafe, catch_unwind};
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
    /// Whether a status update comes from a client. It is then validated, and may change metadata.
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
        match (!is_binding && !is_current).then(|| former::renewed(info, &old)).flatten() {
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
    former::restore_spec(info, &mut next, &old);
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

/// Converts an object from a user to its stored form: removes what is not stored, and sets
/// defaults. Fails for unknown fields and wrong types.
pub(crate) fn complete(info: &KindInfo, object: &mut Object) -> Result<(), Error> {
    complete_after(info, object, None)
}

/// Like [`complete`], for an object that may replace another one.
fn complete_after(info: &KindInfo, object: &mut Object, old: Option<&Object>) -> Result<(), Error> {
    complete_head(info, object);
    // First, because decoding a recursive type, such as a schema, takes much stack for each level.
    nesting::check(object)?;
    if let Some(fault) = read(info, object, old) {
        return Err(Error::invalid(object, vec![fault]));
    }
    let Err(mut fault) = (info.check)(object) else {
        info.fill(object);
        return Ok(());
    };
    if fault.reason == FieldReason::Invalid && canonical::message(info, object).is_some() {
        // Such as bad base64, or a number that is too large: Kubernetes cannot decode these either.
        fault.reason = FieldReason::Type;
    }
    *object = filled(info, object, fault).map_err(|fault| Error::invalid(object, vec![fault]))?;
    Ok(())
}

/// What every stored object has, whatever its kind.
fn complete_head(info: &KindInfo, object: &mut Object) {
    if !info.needs_webhook(object) {
        object.api_version = info.api_version();
    }
    drop_transient(object);
}

fn drop_transient(object: &mut Object) {
    for name in metadata::TRANSIENT_FIELDS {
        object.metadata.other.remove(*name);
    }
}

/// Like [`complete`], for a stored object with a new status. Usually it is enough to check the
/// status by itself, which saves time: most writes are the status updates of agents.
fn complete_status(info: &KindInfo, object: &mut Object, old: &Object) -> Result<(), Error> {
    if info.evolves() && codec::has_nulls(&object.body) {
        // Only the whole object can be decoded, to see which of them are values.
        return complete_after(info, object, Some(old));
    }
    complete_head(info, object);
    let (api_version, kind) = (object.api_version.clone(), object.kind.clone());
    let mut alone = Object { api_version, kind, ..Object::default() };
    alone.body.extend(object.body.remove_entry("status"));
    let is_fine = read(info, &mut alone, None).is_none() && (info.check)(&alone).is_ok();
    object.body.append(&mut alone.body);
    if !is_fine {
        // The type requires more than a status, or the status is invalid.
        return complete_after(info, object, Some(old));
    }
    let Some(message) = canonical::message(info, object) else {
        info.fill(object);
        return Ok(());
    };
    (info.default)(object);
    canonical::complete_status(message, object.body.entry("status").or_insert(Map::new().into()));
    Ok(())
}

/// The object with its defaults, if these contain every required field that is missing. Otherwise its error.
fn filled(info: &KindInfo, object: &Object, fault: FieldError) -> Result<Object, FieldError> {
    if fault.reason != FieldReason::Required {
        return Err(fault);
    }
    let mut filled = object.clone();
    // The function that sets the defaults may rely on the missing field, and panic.
    let outcome = catch_unwind(AssertUnwindSafe(|| info.fill(&mut filled)));
    outcome.map_err(|_| fault)?;
    (info.check)(&filled)?;
    Ok(filled)
}

/// Removes what stands for a missing field: nulls that are no values, and zeros in built-in
/// kinds. Returns the first value that cannot be read, unless `old` was stored with it.
fn read(info: &KindInfo, object: &mut Object, old: Option<&Object>) -> Option<FieldError> {
    let Some(message) = canonical::message(info, object) else {
        if !info.keeps_nulls() {
            codec::drop_meaningless_nulls(Codec::registered(info), Some(info), object);
        }
        return None;
    };
    let mut faults = canonical::read(message, object);
    if let Some(old) = old.filter(|_| !faults.is_empty()) {
        validate::ratchet(&mut faults, &canonical::read(message, &mut old.clone()));
    }
    faults.into_iter().next()
}

/// Validates the object and decides what is written.
pub(super) fn finish(step: &mut PlannedChange<'_>) -> Result<Effect, Error> {
    if let Some(old) = &step.old
        && step.keeps_body
        && !pod_update::keeps_body(&step.next, old)
    {
        // Admission has changed the body after all.
        step.keeps_body = false;
        if let Some(renewed) = former::renewed(step.info, old) {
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
        let faults = if sets_metadata { faults(step) } else { Vec::new() };
        if !faults.is_empty() {
            return Err(Error::invalid(&step.next, faults));
        }
    }
    if let (Some(old), Some(stored)) = (&old, &step.stored) {
        former::restore(info, &mut step.next, old, stored);
    }
    Ok(effect)
}

fn faults(step: &PlannedChange<'_>) -> Vec<FieldError> {
    let (info, next, old) = (step.info, &step.next, step.old.as_deref());
    let mut faults = validate::common(info, next, old);
    let own = match old.filter(|old| info.check_decodable(old).is_err()) {
        None => info.faults(next, old),
        // The kind's rules rely on its type.
        Some(undecodable) if undecodable.body == next.body => Vec::new(),
        Some(_) => info.faults(next, None),
    };
    // A write to the status may change annotations, of which some have rules, such as that of mirror pods.
    let is_written =
        |path: &str| path.starts_with("status") || path.starts_with("metadata.annotations");
    let concerns = |fault: &FieldError| {
        !step.is_requested || is_written(&fault.path) || field::is_summary(fault)
    };
    faults.extend(own.into_iter().filter(concerns));
    faults
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Kind, ObjectKey};
    use serde::{Deserialize, Serialize};
    use serde_json::json;

    #[derive(Clone, Debug, Serialize, Deserialize)]
    struct Backup {
        spec: BackupSpec,
    }

    #[derive(Clone, Debug, Serialize, Deserialize)]
    struct BackupSpec {
        volume: String,
        hours: u32,
        copies: u32,
    }

    impl Kind for Backup {
        const GROUP: &'static str = "example.com";
        const VERSION: &'static str = "v1";
        const KIND: &'static str = "Backup";
        const PLURAL: &'static str = "backups";
        const NAMESPACED: bool = false;
    }

    /// A kind whose type requires two fields with defaults: one from the schema, one from the function.
    fn kind() -> KindInfo {
        let copies = json!({ "type": "integer", "default": 2 });
        let spec = json!({ "type": "object", "properties": { "copies": copies } });
        let default = |object: &mut Object| {
            let spec = object.body.get_mut("spec").and_then(Value::as_object_mut);
            spec.expect("its type requires it").entry("hours").or_insert(json!(24));
        };
        KindInfo { default, ..KindInfo::of::<Backup>() }
            .with_schema(json!({ "type": "object", "properties": { "spec": spec } }))
    }

    fn completed(spec: &Value) -> Result<Value, FieldError> {
        let mut backup = Object::new::<Backup>(ObjectKey::cluster("a"));
        backup.body.insert("spec".to_owned(), spec.clone());
        match complete(&kind(), &mut backup) {
            Ok(()) => Ok(backup.body["spec"].clone()),
            Err(error) => Err(error.causes()[0].clone()),
        }
    }

    #[test]
    fn required_fields_may_come_from_defaults() {
        let daily = json!({ "volume": "a", "hours": 24, "copies": 2 });
        assert_eq!(completed(&json!({ "volume": "a" })), Ok(daily.clone()));
        assert_eq!(completed(&json!({ "volume": "a", "copies": null })), Ok(daily));
        let own = json!({ "volume": "a", "hours": 1, "copies": 1 });
        assert_eq!(completed(&own), Ok(own));
    }

    /// A Helm release in Flux, for example, removes a value of its chart by setting it to null.
    #[test]
    fn a_null_that_a_definition_allows_is_a_value() {
        let text = |nullable| json!({ "type": "string", "default": "a", "nullable": nullable });
        let values = json!({ "type": "object", "x-kubernetes-preserve-unknown-fields": true });
        let fields = json!({ "free": text(true), "set": text(false), "values": values });
        let spec = json!({ "type": "object", "properties": fields });
        let schema = json!({ "type": "object", "properties": { "spec": spec } });
        let version = json!({ "name": "v1", "served": true, "storage": true,
            "schema": { "openAPIV3Schema": schema } });
        let names = json!({ "plural": "releases", "kind": "Release" });
        let definition = json!({ "apiVersion": "apiextensions.k8s.io/v1",
            "kind": "CustomResourceDefinition", "metadata": { "name": "releases.example.com" },
            "spec": { "group": "example.com", "scope": "Cluster", "names": names, "versions": [version] } });
        let info = crate::custom::define(&Object::from_value(definition).unwrap()).unwrap();
        let spec = json!({ "free": null, "set": null, "values": { "limits": null } });
        let mut release = Object::from_value(json!({ "apiVersion": "example.com/v1",
            "kind": "Release", "metadata": { "name": "a" }, "spec": spec }))
        .unwrap();
        complete(&info, &mut release).unwrap();
        let expected = json!({ "free": null, "set": "a", "values": { "limits": null } });
        assert_eq!(release.body["spec"], expected);
    }

    #[test]
    fn required_fields_without_defaults_are_reported() {
        for (spec, path, words) in [
            (json!({ "hours": 1 }), "spec", "volume"),
            (json!({ "volume": "a", "hours": "x" }), "spec.hours", "u32"),
            (json!({ "volume": "a", "hour": 1 }), "spec.hour", "\"hours\""),
            (Value::Null, "", "spec"),
        ] {
            let fault = completed(&spec).unwrap_err();
            assert!(fault.path == path && fault.message.contains(words), "{spec}: {fault}");
        }
    }
}
