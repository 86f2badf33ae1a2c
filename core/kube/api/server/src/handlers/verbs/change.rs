//! Changes objects: reads, edits, and writes them if they are unchanged since.

use super::incoming::Incoming;
use super::written::Written;
use super::{Context, approval, ephemeral, incoming, managed, namespace, status, undecodable};
use crate::access::{may_report_version, may_write, may_write_status};
use crate::handlers::{conversion, versions};
use crate::protocol::response::{Failure, Reply, reply};
use crate::served::Served;
use hyper::Method;
use quorate_resources::{Change, Error, KindInfo, Object, ObjectKey};
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::sync::Arc;

/// How often a change is attempted when others change the object at the same time.
pub(super) const MAX_ATTEMPTS: u32 = 8;

/// How the warnings begin that Kubernetes gives only for new objects.
const ONLY_ON_CREATION: &[&str] =
    &["metadata.name:", "spec.addressType:", "annotation \"kubernetes.io/ingress.class\""];

/// The object that a change begins with.
pub(super) struct Present<'o> {
    live: &'o Object,
    /// Set if the client uses another version.
    shown: Option<Value>,
}

impl Present<'_> {
    pub(super) fn whole(self) -> Value {
        self.shown.unwrap_or_else(|| json!(self.live))
    }

    /// It may lack the managed fields. A result without them keeps them.
    pub(super) fn unmanaged(self) -> Value {
        self.shown.unwrap_or_else(|| self.live.with_body(self.live.body.clone()).into_value())
    }
}

pub(super) fn is_pod(object: &Object) -> bool {
    object.api_version == "v1" && object.kind == "Pod"
}

/// Reads an object from the store. It is not decoded again if the controllers' cache has the same.
pub(super) async fn read(
    api: &Served,
    info: &KindInfo,
    key: &ObjectKey,
) -> Result<Arc<Object>, Error> {
    let kind = info.group_kind();
    let Some(cache) = api.cache().filter(|_| info.is_built_in() && info.custom.is_none()) else {
        return api.objects(false).get(&kind, key).await.map(Arc::new);
    };
    let kv = api.objects(false).get_stored(&kind, key).await?;
    let known = cache.snapshot().decoded(&kind, key, &kv);
    known.map_or_else(|| info.decode_stored(&kv).map(Arc::new), Ok)
}

/// The object that a request changes, in the version of [`Context::kind`].
pub(super) async fn current(cx: &Context<'_>, key: &ObjectKey) -> Result<Arc<Object>, Error> {
    let Context { api, call, target } = *cx;
    let live = read(api, target.info, key).await?;
    if !target.info.is_defined() {
        return Ok(live);
    }
    let live = Arc::unwrap_or_clone(live);
    let converted = versions::in_version(
        api.objects(false),
        &call.reach,
        target.info,
        &cx.kind().version,
        live,
    );
    Box::pin(converted).await.map(Arc::new)
}

/// Replaces an object or a subresource.
pub(super) async fn put(cx: &Context<'_>, key: &ObjectKey, part: &str) -> Result<Reply, Failure> {
    let sent = cx.call.sent()?;
    let mut parsed = Some(sent.value);
    let replace = |present: Present<'_>| {
        let mut next = match parsed.take() {
            Some(value) => value,
            None => cx.call.sent()?.value,
        };
        quorate_kinds::keep_given(&mut next, &present.unmanaged());
        Ok(next)
    };
    let (written, warnings) = edit(cx, key, part, &sent.duplicates, replace).await?;
    let answer = written.answer(cx, 200).await?;
    Ok(reply::warn(answer, &warnings))
}

/// Edits the current object and writes the result. After a conflict, it edits the new version, unless
/// the edit specifies a resource version.
pub(super) async fn edit(
    cx: &Context<'_>,
    key: &ObjectKey,
    part: &str,
    duplicates: &[String],
    mut change: impl FnMut(Present<'_>) -> Result<Value, Failure>,
) -> Result<(Written, Vec<String>), Failure> {
    let Context { api, call, target } = *cx;
    let mut attempts = 0;
    loop {
        attempts += 1;
        let live = current(cx, key).await?;
        let shown = conversion::edited(call, target.info, &live);
        let changed = change(Present { live: &live, shown })?;
        let incoming = match undecodable::with_metadata(target.info, &live, &changed) {
            Some(object) => Incoming { object, warnings: Vec::new() },
            None => {
                let sent = conversion::received(call, target.info, changed, Some(&live))?;
                incoming::object(cx, sent, duplicates, Some(&live))?
            }
        };
        let own = live.metadata.resource_version;
        let given = incoming.object.metadata.resource_version;
        let pinned = given.is_some() && given != own;
        let Incoming { mut object, mut warnings } = incoming;
        same_name(&object, key)?;
        confine(cx, part, &mut object, &live)?;
        let new_warnings = if part.is_empty() && !is_pod(&live) {
            object_warnings(api, &object)
        } else {
            Vec::new()
        };
        if given.is_none() {
            object.metadata.resource_version = own;
        }
        managed::record(cx, part, Some(&live), &mut object);
        match store(cx, part, object, &live).await {
            Err(Failure::Objects(Error::Conflict { .. })) if !pinned && attempts < MAX_ATTEMPTS => {
            }
            Ok(stored) => {
                warnings.extend(after_update(api, new_warnings, &stored, &live));
                return Ok((stored, warnings));
            }
            Err(failure) => return Err(failure),
        }
    }
}

/// Limits a change to what may be written through this subresource, or through the object itself.
pub(super) fn confine(
    cx: &Context<'_>,
    part: &str,
    object: &mut Object,
    live: &Object,
) -> Result<(), Failure> {
    ephemeral::confine(cx.target.info, part, object, live)?;
    namespace::confine(cx.target.info, part, object, live);
    approval::confine(cx, part, object, live);
    status::confine(cx.target.info, part, object, live);
    Ok(())
}

/// Those of the warnings about the content of an object that the client gets after an update. For pods there are none.
pub(super) fn after_update(
    api: &Served,
    mut new_warnings: Vec<String>,
    stored: &Written,
    live: &Object,
) -> Vec<String> {
    let generation = stored.generation();
    if generation.is_some() && generation == live.metadata.generation {
        // `kubectl annotate` makes no new generation.
        let name = quorate_kinds::idling::AFTER_SECONDS;
        new_warnings
            .retain(|it| it.contains(name) && !live.metadata.annotations.contains_key(name));
        return new_warnings;
    }
    new_warnings
        .retain(|warning| !ONLY_ON_CREATION.iter().any(|start| warning.starts_with(*start)));
    if !new_warnings.is_empty() {
        // The client that has set a field without effect was warned. Later writers need not be.
        let old: BTreeSet<String> =
            quorate_kinds::support_warnings(api.schemas(), live).into_iter().collect();
        new_warnings.retain(|warning| !old.contains(warning));
    }
    new_warnings
}

/// Warnings about the content of an object.
pub(super) fn object_warnings(api: &Served, object: &Object) -> Vec<String> {
    let kind = api.registry().kind(&object.group_kind());
    match kind.is_some_and(|info| info.custom.is_some()) {
        true => quorate_kinds::custom_warnings(object),
        false => quorate_kinds::warnings(api.schemas(), object),
    }
}

/// Writes the object, or its status.
pub(super) async fn store(
    cx: &Context<'_>,
    part: &str,
    mut object: Object,
    live: &Arc<Object>,
) -> Result<Written, Failure> {
    let info = cx.target.info;
    if part != "status" {
        quorate_kinds::count_template_generation(&mut object, live);
    }
    super::claim::keep_source(&mut object, live);
    may_write(&cx.call.caller, info, &object, Some(live)).await?;
    if part == "status" {
        may_report_version(&cx.call.caller.user, &object)?;
        let verb = if cx.call.method == Method::PUT { "update" } else { "patch" };
        may_write_status(&cx.call.caller, verb, &object, live).await?;
    }
    let versions = object.metadata.resource_version.zip(live.metadata.resource_version);
    if let Some((given, current)) = versions.filter(|(given, current)| given > current) {
        // The object may get that version meanwhile, and the change was not checked against it.
        let reason = format!("resource version is {current}, {given} was given");
        return Err(Error::Conflict { kind: info.group_kind(), key: live.key(), reason }.into());
    }
    super::event::check(cx.call, &object, Some(live))?;
    let change = if matches!(part, "status" | approval::PART) {
        Change::UpdateStatus { object, old: Some(live.clone()) }
    } else {
        Change::Update { object, old: Some(live.clone()) }
    };
    Written::commit(cx, part, change, Some(live)).await
}

fn same_name(object: &Object, key: &ObjectKey) -> Result<(), Failure> {
    let name = &object.metadata.name;
    if *name == key.name {
        return Ok(());
    }
    Err(Failure::bad(format!(
        "the name of the object ({name}) does not match the name on the URL ({})",
        key.name
    )))
}
