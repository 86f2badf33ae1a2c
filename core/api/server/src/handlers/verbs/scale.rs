//! The subresource `scale`: the number of replicas of any kind that can be scaled.

use super::{Context, change};
use crate::handlers::scale::scale_of;
use crate::protocol::response::{Failure, Reply, reply};
use hyper::Method;
use quorate_resources::{FieldError, GroupKind, Object, ObjectKey, ScalePaths};
use serde_json::{Map, Value, json};

pub(super) async fn scale(cx: &Context<'_>, key: &ObjectKey) -> Result<Reply, Failure> {
    let Context { api, call, target } = *cx;
    let Some(paths) = &target.info.scale else { return Err(Failure::NoSuchPath) };
    let answer =
        |object: Object| reply::value(200, &scale_of(&object, paths), call.accepted.encoding);
    let (written, _) = match call.method {
        Method::GET => {
            return Ok(answer(api.objects(false).get(&target.info.group_kind(), key).await?));
        }
        Method::PUT => {
            let wanted = call.object()?;
            let edit = |live: change::Present<'_>| scaled(live.unmanaged(), &wanted, paths);
            change::edit(cx, key, "scale", &[], edit).await?
        }
        Method::PATCH => {
            let (patch, _) = super::patch::read(call)?;
            let edit = |live: change::Present<'_>| {
                let live = live.unmanaged();
                let wanted = patch.apply(of_value(&live, paths)?, None)?;
                scaled(live, &wanted, paths)
            };
            change::edit(cx, key, "scale", &[], edit).await?
        }
        _ => return Err(Failure::NoSuchVerb),
    };
    Ok(answer(written.into_object(target.info)?))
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
