//! Server-side apply.

use super::change::{MAX_ATTEMPTS, after_update, confine, current, is_pod, object_warnings, store};
use super::incoming::Incoming;
use super::managed::manager;
use super::written::Written;
use super::{Context, approval, incoming};
use crate::access::{self, may_write};
use crate::handlers::{Call, conversion};
use crate::protocol::request::Target;
use crate::protocol::response::{Failure, Reply, reply};
use crate::served::Served;
use quorate_resources::schema::drop_nulls;
use quorate_resources::{
    Change, Error, FieldError, KindInfo, Object, ObjectKey, confusable, ownership,
};
use serde_json::{Value, json};
use std::sync::Arc;

/// The most unknown fields that an error names.
const MAX_REPORTED: usize = 100;

/// Creates an object, or merges the applied configuration into the existing one.
pub(super) async fn apply(cx: &Context<'_>, key: &ObjectKey, part: &str) -> Result<Reply, Failure> {
    let (config, Incoming { object: sent, mut warnings }) = config(cx, key).await?;
    let force = cx.call.query.flag("force")?;
    let mut attempts = 0;
    loop {
        attempts += 1;
        let outcome = once(cx, key, part, &config, force).await;
        match outcome {
            Err(Failure::Objects(Error::Conflict { .. } | Error::AlreadyExists { .. }))
                if attempts < MAX_ATTEMPTS && sent.metadata.resource_version.is_none() => {}
            Err(failure) => return Err(failure),
            Ok(Outcome { written, live }) => {
                let should_warn = part.is_empty() && !live.as_deref().is_some_and(is_pod);
                let new_warnings =
                    if should_warn { object_warnings(cx.api, &sent) } else { Vec::new() };
                let code = if live.is_some() { 200 } else { 201 };
                warnings.extend(match live {
                    Some(live) => after_update(cx.api, new_warnings, &written, &live),
                    None => new_warnings,
                });
                let answer = written.answer(cx, code).await?;
                return Ok(reply::warn(answer, &warnings));
            }
        }
    }
}

/// The object after an apply.
struct Outcome {
    written: Written,
    /// The object before; `None` if it was created.
    live: Option<Arc<Object>>,
}

/// The applied configuration without defaults: with its nulls and empty maps, which have owners, and as an object.
async fn config(cx: &Context<'_>, key: &ObjectKey) -> Result<(Value, Incoming), Failure> {
    let Context { api, call, .. } = *cx;
    let info = cx.kind();
    require_manager(call)?;
    let mut sent = call.sent()?;
    if sent.value.pointer("/metadata/managedFields").is_some_and(|it| !it.is_null()) {
        return Err(Failure::bad("metadata.managedFields must be nil"));
    }
    if let Some(metadata) = sent.value.get_mut("metadata").filter(|_| info.evolves()) {
        drop_nulls(metadata);
    }
    let live = match info.evolves() || info.keeps_nulls() {
        true => find(cx, key).await?,
        false => None,
    };
    let mut config = conversion::received(call, info, sent.value, live.as_ref())?;
    let unknown = incoming::prune_unknown(cx, &mut config, live.as_ref())?;
    if info.evolves() {
        // Unknown fields are no error: another release of the application may have them.
        info.drop_applied_nulls(&mut config, live.as_ref());
    } else {
        fits_schema(api, info, &config, &unknown)?;
    }
    let warnings = incoming::field_validation(call, info, &sent.duplicates, &unknown)?;
    let mut object = incoming::parse(cx, config.clone())?;
    if object.metadata.name.is_empty() {
        object.metadata.name.clone_from(&key.name);
    }
    if object.metadata.name != key.name {
        let message = "the name of the object does not match the name on the URL";
        let fault = FieldError::invalid("metadata.name", message);
        return Err(Failure::bad(fault.to_string()));
    }
    config["metadata"]["name"] = json!(key.name);
    config["metadata"]["namespace"] = json!(object.metadata.namespace);
    if let Some(metadata) = config["metadata"].as_object_mut() {
        // An empty version must not replace that of the object which the configuration is merged into.
        metadata.retain(|name, _| {
            name != "resourceVersion" || object.metadata.resource_version.is_some()
        });
    }
    Ok((config, Incoming { object, warnings }))
}

pub(super) fn require_manager(call: &Call) -> Result<(), Failure> {
    match call.query.text("fieldManager") {
        Some(_) => Ok(()),
        None => {
            Err(call.invalid(FieldError::required("fieldManager", "is required for apply patch")))
        }
    }
}

/// Fails unless each field of a configuration can have an owner.
fn fits_schema(
    api: &Served,
    info: &KindInfo,
    config: &Value,
    unknown: &[String],
) -> Result<(), Failure> {
    let undeclared = |path: &String| {
        format!(".{path}: field not declared in schema{}", confusable::advice(path))
    };
    let mut faults: Vec<String> = unknown.iter().take(MAX_REPORTED).map(undeclared).collect();
    if let Some(schema) = api.schema(info) {
        // Some fields in the schemas of definitions have several types, which their own schema does not say.
        faults.extend(ownership::check(config, schema, info.group != "apiextensions.k8s.io"));
    }
    if faults.is_empty() { Ok(()) } else { Err(Failure::Untyped(faults)) }
}

async fn find(cx: &Context<'_>, key: &ObjectKey) -> Result<Option<Object>, Error> {
    match current(cx, key).await {
        Err(Error::NotFound { .. }) => Ok(None),
        found => Ok(Some(Arc::unwrap_or_clone(found?))),
    }
}

async fn once(
    cx: &Context<'_>,
    key: &ObjectKey,
    part: &str,
    config: &Value,
    force: bool,
) -> Result<Outcome, Failure> {
    let Context { api, call, target } = *cx;
    let live = match current(cx, key).await {
        Ok(live) => Some(live),
        Err(Error::NotFound { .. }) if part.is_empty() => None,
        Err(error) => return Err(error.into()),
    };
    let before =
        live.as_deref().map_or(Value::Null, |live| live.with_body(live.body.clone()).into_value());
    let entries = live.as_ref().map(|it| it.metadata.managed_fields.clone()).unwrap_or_default();
    let mut manager = manager(cx, part);
    if target.info.custom.is_none() {
        // The configuration was converted, and its fields may have other names.
        manager.api_version = target.info.api_version();
    }
    let schema = api.schema(cx.kind());
    let (merged, entries) = ownership::apply(entries, &before, config, schema, &manager, force)
        .map_err(Failure::Apply)?;
    let mut object = Object::from_value(merged).map_err(|fault| Failure::bad(fault.to_string()))?;
    object.metadata.managed_fields = entries;
    match live {
        Some(live) => {
            confine(cx, part, &mut object, &live)?;
            let written = store(cx, part, object, &live).await?;
            Ok(Outcome { written, live: Some(live) })
        }
        None => {
            call.caller.may(&creation(target, key)).await?;
            approval::signed_by(target.info, &mut object, &call.caller.user)?;
            may_write(&call.caller, target.info, &object, None).await?;
            super::event::check(call, &object, None)?;
            let written = Written::commit(cx, "", Change::Create(object), None).await?;
            Ok(Outcome { written, live: None })
        }
    }
}

/// An apply that creates an object needs the permission for that too.
fn creation(target: &Target<'_>, key: &ObjectKey) -> access::Action {
    let info = target.info;
    let create = access::Action::resource("create", &info.group, &info.plural).on(&key.name);
    create.in_namespace(key.namespace.as_deref().unwrap_or_default())
}
