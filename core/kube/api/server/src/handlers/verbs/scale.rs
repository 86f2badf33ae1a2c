//! The subresource `scale`: the number of replicas of any kind that can be scaled.

use super::written::Written;
use super::{Context, apply, change, managed};
use crate::handlers::scale::scale_of;
use crate::handlers::versions;
use crate::protocol::request::body;
use crate::protocol::response::{Failure, Reply, reply};
use hyper::Method;
use quorate_resources::{Error, FieldError, GroupKind, Object, ObjectKey, ScalePaths, ownership};
use serde_json::{Map, Value, json};

pub(super) async fn scale(cx: &Context<'_>, key: &ObjectKey) -> Result<Reply, Failure> {
    let Context { api, call, target } = *cx;
    let Some(paths) = &cx.kind().scale else { return Err(Failure::NoSuchPath) };
    let answer =
        |object: &Object| reply::value(200, &scale_of(object, paths), call.accepted.encoding);
    let written = match call.method {
        Method::GET => return Ok(answer(change::current(cx, key).await?.as_ref())),
        Method::PATCH if call.media_type == body::APPLY => Box::pin(apply(cx, key, paths)).await?,
        Method::PUT => {
            let wanted = call.object()?;
            let edit = |live: change::Present<'_>| scaled(live.unmanaged(), &wanted, paths);
            change::edit(cx, key, "scale", &[], edit).await?.0
        }
        Method::PATCH => {
            let (patch, _) = super::patch::read(cx)?;
            let edit = |live: change::Present<'_>| {
                let live = live.unmanaged();
                let wanted = patch.apply(of_value(&live, paths)?, None)?;
                scaled(live, &wanted, paths)
            };
            change::edit(cx, key, "scale", &[], edit).await?.0
        }
        _ => return Err(Failure::NoSuchVerb),
    };
    let mut object = written.into_object(target.info)?;
    if target.info.has_webhook() {
        let version = &cx.kind().version;
        object =
            versions::in_version(api.objects(false), &call.reach, target.info, version, object)
                .await?;
    }
    Ok(answer(&object))
}

/// Server-side apply. The manager owns the number of replicas in the object, or gives it up by leaving it out.
async fn apply(cx: &Context<'_>, key: &ObjectKey, paths: &ScalePaths) -> Result<Written, Failure> {
    apply::require_manager(cx.call)?;
    let force = cx.call.query.flag("force")?;
    let wanted = cx.call.sent()?.value;
    if wanted["kind"] != "Scale" || wanted["metadata"].get("name").is_some_and(|it| *it != key.name)
    {
        return Err(Failure::bad(format!("the body must be a Scale with the name {:?}", key.name)));
    }
    let replicas = &wanted["spec"]["replicas"];
    let manager = managed::manager(cx, "scale");
    let mut attempts = 0;
    loop {
        attempts += 1;
        let live = change::current(cx, key).await?;
        let before = live.with_body(live.body.clone()).into_value();
        let next = scaled(before.clone(), &wanted, paths)?;
        let mut object = Object::from_value(next).map_err(|it| Failure::bad(it.to_string()))?;
        let mut config = json!({});
        if replicas.is_null() {
            object.body.clone_from(&live.body);
        } else {
            set(&mut config, &paths.spec_replicas, replicas.clone());
        }
        let entries = live.metadata.managed_fields.clone();
        let owned =
            ownership::apply(entries, &before, &config, cx.api.schema(cx.kind()), &manager, force);
        object.metadata.managed_fields = owned.map_err(in_scale)?.1;
        match change::store(cx, "scale", object, &live).await {
            Err(Failure::Objects(Error::Conflict { .. })) if attempts < change::MAX_ATTEMPTS => {}
            stored => return stored,
        }
    }
}

/// Conflicts about the number of replicas, with the path and the version that it has in a `Scale`.
fn in_scale(mut conflicts: Vec<ownership::Conflict>) -> Failure {
    for conflict in &mut conflicts {
        conflict.path = ".spec.replicas".to_owned();
        conflict.api_version = "autoscaling/v1".to_owned();
    }
    Failure::Apply(conflicts)
}

fn of_value(live: &Value, paths: &ScalePaths) -> Result<Value, Failure> {
    let object = Object::from_value(live.clone()).map_err(|it| Failure::bad(it.to_string()))?;
    let mut scale = scale_of(&object, paths);
    // A JSON patch may replace the number, even if it is zero.
    scale["spec"]["replicas"] = object.pointer(&paths.spec_replicas).cloned().unwrap_or(json!(0));
    Ok(scale)
}

/// The object with another number of replicas.
fn scaled(live: Value, wanted: &Value, paths: &ScalePaths) -> Result<Value, Failure> {
    let replicas = match wanted.pointer("/spec/replicas") {
        None | Some(Value::Null) => 0,
        Some(value) => value.as_i64().ok_or_else(|| {
            Failure::bad(format!(
                "Scale cannot be handled: spec.replicas is {value}, not an integer"
            ))
        })?,
    };
    if replicas < 0 {
        let message = format!("{replicas}: must be greater than or equal to 0");
        let name = live["metadata"]["name"].as_str().unwrap_or_default();
        let kind = GroupKind::new("autoscaling", "Scale");
        return Err(Failure::invalid(kind, name, FieldError::invalid("spec.replicas", message)));
    }
    let mut next = live;
    if let Some(version) = wanted.pointer("/metadata/resourceVersion").filter(|it| !it.is_null()) {
        next["metadata"]["resourceVersion"] = version.clone();
    }
    set(&mut next, &paths.spec_replicas, json!(replicas));
    Ok(next)
}

/// Sets a value at a JSON pointer, and creates missing objects on the way.
fn set(value: &mut Value, pointer: &str, to: Value) {
    let mut at = value;
    for name in pointer.split('/').skip(1) {
        if !at.is_object() {
            *at = Value::Object(Map::new());
        }
        at = &mut at[name];
    }
    *at = to;
}
