//! The heads of requests and responses as bytes.

use crate::calls::wire::{Fields, Writer};
use bytes::Bytes;
use http::{
    HeaderMap, HeaderName, HeaderValue, Method, StatusCode, Uri, Version, request, response,
};
use hyper::ext::Protocol;

/// Each is sent as its position here.
const VERSIONS: [Version; 5] =
    [Version::HTTP_09, Version::HTTP_10, Version::HTTP_11, Version::HTTP_2, Version::HTTP_3];

/// The extensions that an application carries to the owner, by name.
pub(super) type Carried = Vec<(String, Bytes)>;

pub(super) struct RequestHead {
    /// Of the extensions, only the protocol of an extended `CONNECT` is sent.
    pub(super) parts: request::Parts,
    pub(super) can_upgrade: bool,
    pub(super) carried: Carried,
}

impl RequestHead {
    pub(super) fn write(&self, writer: &mut Writer) {
        let request::Parts { method, uri, version, headers, extensions, .. } = &self.parts;
        let version = (0..).zip(VERSIONS).find(|(_, known)| known == version).map_or(2, |it| it.0);
        let protocol = extensions.get::<Protocol>().map_or("", Protocol::as_str);
        let mut carried = Writer::default();
        for (name, value) in &self.carried {
            carried.field(name.as_bytes()).field(value);
        }
        writer.byte(version).byte(self.can_upgrade.into());
        writer.field(method.as_str().as_bytes()).field(uri.to_string().as_bytes());
        writer.field(protocol.as_bytes()).field(&encode_headers(headers)).field(&carried.0);
    }

    pub(super) fn read(fields: &mut Fields) -> Option<Self> {
        let (mut parts, ()) = http::Request::new(()).into_parts();
        parts.version = *VERSIONS.get(usize::from(fields.byte()?))?;
        let can_upgrade = fields.byte()? != 0;
        parts.method = Method::from_bytes(&fields.field()?).ok()?;
        parts.uri = Uri::from_maybe_shared(fields.field()?).ok()?;
        let protocol = fields.text()?;
        if !protocol.is_empty() {
            parts.extensions.insert(Protocol::from(&*protocol));
        }
        parts.headers = decode_headers(fields.field()?)?;
        let mut carried = Fields(fields.field()?);
        let carried = std::iter::from_fn(|| Some((carried.text()?, carried.field()?))).collect();
        Some(Self { parts, can_upgrade, carried })
    }
}

pub(super) fn write_response(parts: &response::Parts, writer: &mut Writer) {
    writer.field(parts.status.as_str().as_bytes()).field(&encode_headers(&parts.headers));
}

pub(super) fn read_response(fields: &mut Fields) -> Option<response::Parts> {
    let (mut parts, ()) = http::Response::new(()).into_parts();
    parts.status = StatusCode::from_bytes(&fields.field()?).ok()?;
    parts.headers = decode_headers(fields.field()?)?;
    Some(parts)
}

pub(super) fn encode_headers(headers: &HeaderMap) -> Bytes {
    let mut writer = Writer::default();
    for (name, value) in headers {
        writer.byte(value.is_sensitive().into()).field(name.as_ref()).field(value.as_bytes());
    }
    writer.finish()
}

pub(super) fn decode_headers(bytes: Bytes) -> Option<HeaderMap> {
    let mut fields = Fields(bytes);
    let mut headers = HeaderMap::new();
    while let Some(is_sensitive) = fields.byte() {
        let name = HeaderName::from_bytes(&fields.field()?).ok()?;
        let mut value = HeaderValue::from_maybe_shared(fields.field()?).ok()?;
        value.set_sensitive(is_sensitive != 0);
        headers.try_append(name, value).ok()?;
    }
    Some(headers)
}
