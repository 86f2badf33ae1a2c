//! Presents an object as the client has requested: whole, as metadata or as a row; in JSON, YAML or protobuf; alone, in a list
//! or as an event. Stored bytes are copied wherever they say what the client is to see.

use super::Context;
use super::table::{self, Include};
use crate::handlers::{Call, conversion};
use crate::protocol::media::{Encoding, Form};
use crate::protocol::response::{Failure, Reply, reply};
use crate::protocol::{protobuf, yaml};
use crate::served::Served;
use crate::served::storage::{EventType, Item};
use quorate_resources::{KindInfo, Object, Objects};
use serde::Serialize;
use serde_json::{Value, json};

/// What is presented.
#[derive(Clone, Copy)]
pub(super) enum Source<'a> {
    Stored(&'a Item),
    /// An object that a webhook has converted, if the kind has one.
    Decoded(&'a Object),
    /// The JSON of an object that a webhook has converted to the client's version.
    Converted(&'a [u8]),
}

/// How the objects of a kind are presented to one client.
pub(super) struct View<'a> {
    call: &'a Call,
    info: &'a KindInfo,
    include: Include,
    /// For tables, the time in seconds since the Unix epoch, to calculate ages.
    pub(super) now: i64,
}

impl<'a> View<'a> {
    pub(super) fn new(
        objects: &Objects,
        call: &'a Call,
        info: &'a KindInfo,
    ) -> Result<Self, Failure> {
        let mut view = Self { call, info, include: Include::Nothing, now: 0 };
        if view.is_table() {
            view.include = Include::parse(&call.query)?;
            view.now = objects.seams().clock.wall().as_secs();
        }
        Ok(view)
    }

    pub(super) fn is_table(&self) -> bool {
        matches!(self.call.accepted.form, Form::Table(_))
    }

    pub(super) fn is_protobuf(&self) -> bool {
        self.call.accepted.encoding == Encoding::Protobuf
    }

    /// Whether the bodies of objects are left out.
    pub(super) fn is_brief(&self) -> bool {
        matches!(self.call.accepted.form, Form::Table(_) | Form::Partial(_))
            && self.include != Include::Object
    }

    /// Whether a webhook has to convert an object before it is presented.
    pub(super) fn needs_webhook(&self, item: &Item) -> bool {
        conversion::is_shown_converted(self.call, self.info)
            && item
                .text()
                .is_none_or(|text| text.api_version != self.call.api_version(self.info).as_bytes())
    }

    /// `apiVersion` and `kind` of what the client gets for one object.
    pub(super) fn types(&self) -> (String, &'a str) {
        match self.call.accepted.form {
            Form::Table(version) => (format!("meta.k8s.io/{version}"), "Table"),
            Form::Partial(version) => (format!("meta.k8s.io/{version}"), "PartialObjectMetadata"),
            _ => (self.call.api_version(self.info), self.info.kind.as_str()),
        }
    }

    /// The response with one object, in JSON or YAML.
    pub(super) fn reply(&self, code: u16, source: Source<'_>) -> Result<Reply, Failure> {
        let mut text = Vec::new();
        self.alone(source, true, &mut text)?;
        text.push(b'\n');
        Ok(reply::written(code, text, self.call.accepted.encoding))
    }

    /// The beginning of a list, up to its first item. Only protobuf needs the length of all items.
    pub(super) fn list_head(&self, metadata: &Value, length: usize) -> Result<Vec<u8>, Failure> {
        let (version, kind) = self.types();
        if self.is_protobuf() {
            return protobuf::list_head(&version, kind, metadata, length)
                .ok_or(Failure::NotAcceptable);
        }
        let items_of = |kind: &str| {
            let kind = json!(kind);
            format!(r#"{{"kind":{kind},"apiVersion":"{version}","metadata":{metadata},"items":["#)
        };
        let head = match self.call.accepted.form {
            Form::Table(_) => self.table_head(metadata, true),
            Form::Partial(_) => items_of("PartialObjectMetadataList"),
            _ => items_of(&self.info.list_kind()),
        };
        if self.call.accepted.encoding == Encoding::Yaml {
            let mut empty = yaml::from_json(format!("{head}]}}").as_bytes());
            empty.truncate(empty.len() - self.list_end(true).len());
            return Ok(empty);
        }
        Ok(head.into_bytes())
    }

    pub(super) fn list_end(&self, is_empty: bool) -> &'static [u8] {
        match self.call.accepted.encoding {
            Encoding::Json => b"]}\n",
            Encoding::Yaml if is_empty => b" []\n",
            Encoding::Yaml | Encoding::Protobuf => b"",
        }
    }

    /// The response with a list whose items are encoded, in any number of pieces.
    pub(super) fn list_reply(
        &self,
        metadata: &Value,
        pieces: Vec<Vec<u8>>,
    ) -> Result<Reply, Failure> {
        let length: usize = pieces.iter().map(Vec::len).sum();
        let mut text = self.list_head(metadata, length)?;
        let end = self.list_end(length == 0);
        text.reserve_exact(length + end.len());
        for piece in pieces {
            text.extend_from_slice(&piece);
        }
        text.extend_from_slice(end);
        if self.is_protobuf() {
            return Ok(reply::bytes(protobuf::MEDIA_TYPE, text.into()));
        }
        Ok(reply::bytes(reply::media_type(self.call.accepted.encoding), text.into()))
    }

    /// Appends an item of a list.
    pub(super) fn item(
        &self,
        source: Source<'_>,
        is_first: bool,
        out: &mut Vec<u8>,
    ) -> Result<(), Failure> {
        if self.is_protobuf() {
            protobuf::write_item(&self.message(source)?, out);
            return Ok(());
        }
        if self.call.accepted.encoding == Encoding::Yaml {
            let mut list = vec![b'['];
            self.json_item(source, &mut list)?;
            list.push(b']');
            if is_first {
                out.push(b'\n');
            }
            out.extend(yaml::from_json(&list));
            return Ok(());
        }
        if !is_first {
            out.push(b',');
        }
        self.json_item(source, out)
    }

    fn json_item(&self, source: Source<'_>, out: &mut Vec<u8>) -> Result<(), Failure> {
        match self.call.accepted.form {
            Form::Table(version) => self.row(source, version, out),
            Form::Partial(version) => self.partial(source, version, out),
            // As in Kubernetes, only the items of custom kinds repeat what the list says.
            _ => self.whole(source, !self.info.is_built_in() || self.info.keeps_nulls(), out),
        }
    }

    /// Appends an event of a watch. Only the first table of a watch has headings.
    pub(super) fn event(
        &self,
        event_type: EventType,
        source: Source<'_>,
        headings: bool,
        out: &mut Vec<u8>,
    ) -> Result<(), Failure> {
        if self.is_protobuf() {
            let (version, kind) = self.types();
            protobuf::write_event(event_type.text(), &version, kind, &self.message(source)?, out);
            return Ok(());
        }
        append(&[r#"{"type":""#, event_type.text(), r#"","object":"#], out);
        self.alone(source, headings, out)?;
        out.extend_from_slice(b"}\n");
        Ok(())
    }

    /// An object in protobuf, without an envelope.
    pub(super) fn message(&self, source: Source<'_>) -> Result<bytes::Bytes, Failure> {
        let encode = || {
            let mut json = Vec::new();
            self.alone(source, false, &mut json)?;
            let (version, kind) = self.types();
            protobuf::transcode(&version, kind, &json).ok_or(Failure::NotAcceptable)
        };
        match source {
            Source::Stored(item) if self.call.wants_objects() => item.message(encode),
            _ => encode(),
        }
    }

    fn alone(&self, source: Source<'_>, headings: bool, out: &mut Vec<u8>) -> Result<(), Failure> {
        let version = match self.call.accepted.form {
            Form::Table(version) => version,
            Form::Partial(version) => return self.partial(source, version, out),
            _ => return self.whole(source, true, out),
        };
        let revision = match source {
            Source::Stored(item) => Some(item.kv.mod_revision),
            Source::Decoded(object) => object.metadata.resource_version,
            Source::Converted(json) => decode(json)?.metadata.resource_version,
        };
        let revision = revision.map(|it| it.to_string()).unwrap_or_default();
        let head = self.table_head(&json!({ "resourceVersion": revision }), headings);
        out.extend_from_slice(head.as_bytes());
        self.row(source, version, out)?;
        out.extend_from_slice(b"]}");
        Ok(())
    }

    fn whole(
        &self,
        source: Source<'_>,
        with_types: bool,
        out: &mut Vec<u8>,
    ) -> Result<(), Failure> {
        let is_stored_version = self.call.served_version.is_none();
        let object = match source {
            Source::Decoded(object) => object,
            Source::Converted(json) => {
                out.extend_from_slice(json);
                return Ok(());
            }
            Source::Stored(item) => match item.text() {
                Some(text) if is_stored_version && item.is_current() => {
                    text.write_object(with_types, out);
                    return Ok(());
                }
                _ => &item.decode()?,
            },
        };
        if is_stored_version && with_types {
            return write(object, out);
        }
        let mut converted = None;
        if conversion::is_typed(self.call, self.info) {
            // An object that does not fit its type is shown as it is, so that it can be corrected or deleted.
            converted = self.info.to_version(object, &self.call.api_version(self.info)).ok();
        }
        let mut value = self.call.shown(json!(converted.as_ref().unwrap_or(object)));
        if !with_types && let Value::Object(fields) = &mut value {
            fields.remove("apiVersion");
            fields.remove("kind");
        }
        write(&value, out)
    }

    fn partial(&self, source: Source<'_>, version: &str, out: &mut Vec<u8>) -> Result<(), Failure> {
        let kind = r#"{"kind":"PartialObjectMetadata","apiVersion":"meta.k8s.io/"#;
        append(&[kind, version, r#"","metadata":"#], out);
        match source {
            Source::Decoded(object) => write(&object.metadata, out)?,
            Source::Converted(json) => write(&decode(json)?.metadata, out)?,
            Source::Stored(item) => match item.text() {
                // Only the defaults of a Rust type can reach into metadata.
                Some(text) if !self.info.evolves() || item.is_current() => {
                    item.write_metadata(text, out).map_err(unencodable)?;
                }
                _ => write(&item.decode()?.metadata, out)?,
            },
        }
        out.push(b'}');
        Ok(())
    }

    /// The kind whose columns the client sees.
    fn columns(&self) -> &KindInfo {
        self.call.kind(self.info)
    }

    fn table_head(&self, metadata: &Value, headings: bool) -> String {
        let columns = if headings { table::definitions(self.columns()) } else { Vec::new() };
        let columns = Value::Array(columns);
        let (version, _) = self.types();
        format!(
            r#"{{"kind":"Table","apiVersion":"{version}","metadata":{metadata},"columnDefinitions":{columns},"rows":["#
        )
    }

    fn row(&self, source: Source<'_>, version: &str, out: &mut Vec<u8>) -> Result<(), Failure> {
        let cells = |object: &Object| table::cells(self.columns(), object, self.now);
        let cells = match source {
            Source::Decoded(object) => cells(object),
            Source::Converted(json) => {
                return self.row(Source::Decoded(&decode(json)?), version, out);
            }
            // Only the outline of a defined kind covers the columns of its other versions.
            Source::Stored(item)
                if self.call.served_version.is_some() && !self.info.keeps_nulls() =>
            {
                cells(&item.decode()?)
            }
            Source::Stored(item) => cells(item.outline()?.as_ref()),
        };
        out.extend_from_slice(br#"{"cells":"#);
        write(&cells, out)?;
        if self.include != Include::Nothing {
            out.extend_from_slice(br#","object":"#);
        }
        match self.include {
            Include::Nothing => {}
            Include::Metadata => self.partial(source, version, out)?,
            Include::Object => self.whole(source, true, out)?,
        }
        out.push(b'}');
        Ok(())
    }
}

/// The response with one object, in the version that the client uses.
pub(super) async fn answer(cx: &Context<'_>, object: Object, code: u16) -> Result<Reply, Failure> {
    let Context { api, call, target } = *cx;
    let objects = conversion::shown(api, call, target.info, vec![object]).await?;
    let object = objects.first().ok_or(Failure::NoSuchPath)?;
    View::new(api.objects(false), call, target.info)?.reply(code, Source::Decoded(object))
}

/// The response with a list of objects.
pub(super) fn list(
    api: &Served,
    call: &Call,
    info: &KindInfo,
    objects: &[Object],
    metadata: &Value,
) -> Result<Reply, Failure> {
    let view = View::new(api.objects(false), call, info)?;
    let mut text = Vec::new();
    for (at, object) in objects.iter().enumerate() {
        view.item(Source::Decoded(object), at == 0, &mut text)?;
    }
    view.list_reply(metadata, vec![text])
}

/// Decodes what a webhook has converted.
pub(super) fn decode(json: &[u8]) -> Result<Object, Failure> {
    serde_json::from_slice(json).map_err(unencodable)
}

fn append(parts: &[&str], out: &mut Vec<u8>) {
    for part in parts {
        out.extend_from_slice(part.as_bytes());
    }
}

fn write(value: &impl Serialize, out: &mut Vec<u8>) -> Result<(), Failure> {
    serde_json::to_writer(out, value).map_err(unencodable)
}

pub(super) fn unencodable(error: serde_json::Error) -> Failure {
    Failure::Internal(format!("an object cannot be encoded: {error}"))
}
