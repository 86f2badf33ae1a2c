//! Server-side apply.

use super::change::{MAX_ATTEMPTS, manager, store, told};
use super::incoming::{self, Incoming};
use super::{approval, ephemeral, namespace, render};
use crate::access::{self, may_write};
use crate::request::{Call, Target, body};
use crate::response::{Failure, Reply, reply};
use crate::served::{Served, conversion};
use quorate_resources::schema::drop_nulls;
use quorate_resources::{Error, FieldError, Object, ObjectKey, ownership};
use serde_json::{Value, json};

/// Creates an object, or merges the applied configuration into the existing one.
pub(super) async fn apply(
    api: &Served,
    call: &Call,
    target: &Target<'_>,
    key: &ObjectKey,
    part: &str,
) -> Result<Reply, Failure> {
    let (config, mut warnings) = config(api, call, target, key).await?;
    let force = call.query.flag("force")?;
    let mut attempts = 0;
    loop {
        attempts += 1;
        let outcome = once(api, call, target, key, part, &config, force).await;
        match outcome {
            Err(Failure::Objects(Error::Conflict { .. } | Error::AlreadyExists { .. }))
                if attempts < MAX_ATTEMPTS
                    && config.pointer("/metadata/resourceVersion").is_none() => {}
            Err(failure) => return Err(failure),
            Ok(Outcome { object, code, changed }) => {
                if changed && let Ok(config) = Object::from_value(config) {
                    warnings.extend(told(api, &config));
                }
                let answer = render::answer(api, call, target.info, object, code).await?;
                return Ok(reply::warn(answer, &warnings));
            }
        }
    }
}

/// The object after an apply.
struct Outcome {
    object: Object,
    code: u16,
    /// Whether more than metadata and status is new.
    changed: bool,
}

/// The applied configuration, validated, and without defaults.
async fn config(
    api: &Served,
    call: &Call,
    target: &Target<'_>,
    key: &ObjectKey,
) -> Result<(Value, Vec<String>), Failure> {
    if call.query.text("fieldManager").is_none() {
        return Err(Failure::bad(
            "PatchOptions.meta.k8s.io is invalid: fieldManager: Required value: is required for apply patch",
        ));
    }
    let mut value = call.decoded.take().unwrap_or_else(|| body::yaml(&call.body))?;
    if value.pointer("/metadata/managedFields").is_some_and(|it| !it.is_null()) {
        return Err(Failure::bad("metadata.managedFields must be nil"));
    }
    if !target.info.keeps_nulls() {
        drop_nulls(&mut value);
    }
    let live = match conversion::is_typed(call, target.info) {
        true => find(api, target, key).await?,
        false => None,
    };
    let value = conversion::stored(api, call, target.info, value, live.as_ref()).await?;
    let Incoming { object, warnings } = incoming::object(api, call, target, value)?;
    let mut object = object;
    if let Some(custom) = &target.info.custom {
        custom.drop_nulls(&mut object);
    }
    if object.metadata.name.is_empty() {
        object.metadata.name.clone_from(&key.name);
    }
    if object.metadata.name != key.name {
        let message = "the name of the object does not match the name on the URL";
        let fault = FieldError::invalid("metadata.name", message);
        return Err(Failure::bad(fault.to_string()));
    }
    Ok((json!(object), warnings))
}

async fn find(api: &Served, target: &Target<'_>, key: &ObjectKey) -> Result<Option<Object>, Error> {
    match api.objects(false).get(&target.info.group_kind(), key).await {
        Err(Error::NotFound { .. }) => Ok(None),
        found => found.map(Some),
    }
}

async fn once(
    api: &Served,
    call: &Call,
    target: &Target<'_>,
    key: &ObjectKey,
    part: &str,
    config: &Value,
    force: bool,
) -> Result<Outcome, Failure> {
    let kind = target.info.group_kind();
    let live = match api.objects(false).get(&kind, key).await {
        Ok(live) => Some(live),
        Err(Error::NotFound { .. }) if part.is_empty() => None,
        Err(error) => return Err(error.into()),
    };
    let upgraded = match &live {
        Some(live) => conversion::upgraded(api, call, target.info, live).await?,
        None => None,
    };
    let before = upgraded.as_ref().or(live.as_ref()).map_or(Value::Null, |live| json!(live));
    let entries = live.as_ref().map(|it| it.metadata.managed_fields.clone()).unwrap_or_default();
    let manager = manager(api, call, target.info, part);
    let schema = api.schemas().of(&kind);
    let (merged, entries) = ownership::apply(entries, &before, config, schema, &manager, force)
        .map_err(Failure::Apply)?;
    let mut object = Object::from_value(merged).map_err(|fault| Failure::bad(fault.to_string()))?;
    object.metadata.managed_fields = entries;
    match live {
        Some(live) => {
            ephemeral::confine(target.info, part, &mut object, &live)?;
            namespace::confine(target.info, part, &mut object, &live);
            let now = api.objects(false).seams().clock.wall();
            approval::confine(target.info, part, call, &mut object, &live, now);
            let object = store(api, call, target.info, part, object, &live).await?;
            let changed = object.metadata.generation != live.metadata.generation;
            Ok(Outcome { object, code: 200, changed })
        }
        None => {
            call.caller.may(&creation(target, key)).await?;
            approval::signed_by(target.info, &mut object, &call.caller.user)?;
            may_write(&call.caller, target.info, &object, None).await?;
            super::event::check(call, &object, None)?;
            let dry_run = call.dry_run()?;
            let mut created = call.writing(api, "", dry_run).create(object).await?;
            if dry_run {
                created.metadata.resource_version = None;
            }
            Ok(Outcome { object: created, code: 201, changed: true })
        }
    }
}

/// An apply that creates an object needs the permission for that too.
fn creation(target: &Target<'_>, key: &ObjectKey) -> access::Action {
    let info = target.info;
    let create = access::Action::resource("create", &info.group, &info.plural).on(&key.name);
    create.in_namespace(key.namespace.as_deref().unwrap_or_default())
}
