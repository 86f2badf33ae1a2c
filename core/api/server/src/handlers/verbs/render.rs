//! Presents objects as the client has requested.

use super::Context;
use super::list::position;
use crate::handlers::verbs::table;
use crate::handlers::verbs::table::{Include, Style};
use crate::handlers::{Call, conversion};
use crate::protocol::media::Form;
use crate::protocol::response::{Failure, Reply, reply};
use crate::served::Served;
use quorate_resources::{KindInfo, Object, Revision};
use serde::Serialize;
use serde_json::{Value, json};

/// The table options of a request.
pub(super) fn style(api: &Served, call: &Call, version: &'static str) -> Result<Style, Failure> {
    let now = api.objects(false).seams().clock.wall().as_secs();
    Ok(Style { version, include: Include::parse(&call.query)?, now })
}

/// One object as a value.
pub(super) fn value(
    api: &Served,
    call: &Call,
    info: &KindInfo,
    object: &Object,
    headings: bool,
) -> Result<Value, Failure> {
    Ok(match call.accepted.form {
        Form::Table(version) => {
            let metadata = json!({ "resourceVersion": text(object) });
            let style = style(api, call, version)?;
            table::table(info, std::slice::from_ref(object), &metadata, headings, style)
        }
        Form::Partial(version) => table::partial(object, version),
        Form::Object | Form::Groups(_) | Form::Document => call.shown(json!(object)),
    })
}

fn text(object: &Object) -> String {
    object.metadata.resource_version.map(|version| version.to_string()).unwrap_or_default()
}

/// The response with one object, in the version that the client uses.
pub(super) async fn answer(cx: &Context<'_>, object: Object, code: u16) -> Result<Reply, Failure> {
    let Context { api, call, .. } = *cx;
    let info = cx.target.info;
    let objects = conversion::shown(api, call, info, vec![object]).await?;
    let object = objects.first().ok_or(Failure::NoSuchPath)?;
    if call.wants_objects() {
        return reply::direct(code, object, call.accepted.encoding);
    }
    Ok(reply::value(code, &value(api, call, info, object, true)?, call.accepted.encoding))
}

/// The beginning of a list up to its first item; it ends with `]}`.
pub(super) fn head(call: &Call, info: &KindInfo, revision: Revision) -> String {
    let metadata = position(revision);
    let (kind, version, items) = match call.accepted.form {
        Form::Table(version) => {
            let columns = json!(table::definitions(info));
            let items = format!(r#""columnDefinitions":{columns},"rows""#);
            ("Table".to_owned(), format!("meta.k8s.io/{version}"), items)
        }
        Form::Partial(version) => {
            let kind = "PartialObjectMetadataList".to_owned();
            (kind, format!("meta.k8s.io/{version}"), r#""items""#.to_owned())
        }
        Form::Object | Form::Groups(_) | Form::Document => {
            (info.list_kind(), call.api_version(info), r#""items""#.to_owned())
        }
    };
    format!(r#"{{"kind":"{kind}","apiVersion":"{version}","metadata":{metadata},{items}:["#)
}

/// The items of a list as JSON.
pub(super) fn items(
    api: &Served,
    call: &Call,
    info: &KindInfo,
    objects: &[Object],
) -> Result<Vec<Vec<u8>>, Failure> {
    let items = objects.iter();
    match call.accepted.form {
        Form::Table(version) => {
            let style = style(api, call, version)?;
            items.map(|object| text_of(&table::row(info, object, style))).collect()
        }
        Form::Partial(version) => {
            items.map(|object| text_of(&table::partial(object, version))).collect()
        }
        Form::Object | Form::Groups(_) | Form::Document if call.served_version.is_none() => {
            items.map(text_of).collect()
        }
        Form::Object | Form::Groups(_) | Form::Document => {
            items.map(|object| text_of(&call.shown(json!(object)))).collect()
        }
    }
}

fn text_of<T: Serialize>(item: &T) -> Result<Vec<u8>, Failure> {
    let mut text = reply::line(item)?;
    text.pop();
    Ok(text)
}

/// A list of objects as it is serialized.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct List<'o> {
    kind: String,
    api_version: String,
    metadata: &'o Value,
    items: &'o [Object],
}

/// The response with a list of objects.
pub(super) fn list(
    api: &Served,
    call: &Call,
    info: &KindInfo,
    objects: &[Object],
    metadata: &Value,
) -> Result<Reply, Failure> {
    let value = match call.accepted.form {
        Form::Table(version) => {
            table::table(info, objects, metadata, true, style(api, call, version)?)
        }
        Form::Partial(version) => {
            let items: Vec<Value> =
                objects.iter().map(|object| table::partial(object, version)).collect();
            json!({
                "kind": "PartialObjectMetadataList",
                "apiVersion": format!("meta.k8s.io/{version}"),
                "metadata": metadata, "items": items,
            })
        }
        Form::Object | Form::Groups(_) | Form::Document => {
            let (kind, api_version) = (info.list_kind(), call.api_version(info));
            if call.served_version.is_none() {
                let list = List { kind, api_version, metadata, items: objects };
                return reply::direct(200, &list, call.accepted.encoding);
            }
            let items: Vec<Value> = objects.iter().map(|it| call.shown(json!(it))).collect();
            json!({ "kind": kind, "apiVersion": api_version, "metadata": metadata, "items": items })
        }
    };
    Ok(reply::value(200, &value, call.accepted.encoding))
}
