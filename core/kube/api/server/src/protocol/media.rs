//! Media types of requests and responses.

use hyper::HeaderMap;
use hyper::header::{ACCEPT, CONTENT_TYPE};

/// The media types by which kubectl requests OpenAPI v2 in protobuf format, up to version 1.26 and since
/// then.
pub(crate) const DOCUMENT: &[&str] = &[
    "application/com.github.proto-openapi.spec.v2@v1.0+protobuf",
    "application/com.github.proto-openapi.spec.v2.v1.0+protobuf",
];

/// The encoding of a response.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Encoding {
    #[default]
    Json,
    Yaml,
    /// Except for lists and watches, handlers write JSON, which is [converted](crate::protocol::protobuf::response).
    Protobuf,
}

/// How objects are presented.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Form {
    #[default]
    Object,
    /// As a table, in a version of `meta.k8s.io`.
    Table(&'static str),
    /// With their metadata only.
    Partial(&'static str),
    /// The aggregated discovery document, in a version of `apidiscovery.k8s.io`.
    Groups(&'static str),
    /// The OpenAPI v2 document in protobuf format. Other responses are sent in the default format.
    Document,
    /// Plain text for people. Only `/statusz` has it.
    Text,
}

/// The supported presentation and encoding that the client prefers.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Accepted {
    pub(crate) encoding: Encoding,
    pub(crate) form: Form,
    /// Whether the client accepts tables and nothing else.
    pub(crate) needs_table: bool,
    /// Whether the client accepts YAML and nothing else.
    pub(crate) needs_yaml: bool,
    /// Whether the client's first choice is whole objects in protobuf.
    pub(crate) prefers_protobuf: bool,
}

/// Parses the `Accept` header; `None` if nothing in it is supported.
pub(crate) fn accepted(headers: &HeaderMap) -> Option<Accepted> {
    parse(headers.get(ACCEPT))
}

/// Like [`accepted`], for the value of the header.
pub(crate) fn parse(accept: Option<&hyper::header::HeaderValue>) -> Option<Accepted> {
    let text = accept.and_then(|value| value.to_str().ok()).unwrap_or_default();
    if text.trim().is_empty() {
        return Some(Accepted::default());
    }
    let clauses = || text.split(',').filter_map(clause);
    // Objects are stored as JSON.
    let chosen = clauses().min_by_key(|one| one.encoding == Encoding::Protobuf)?;
    let needs_table = clauses().all(|one| one.needs_table);
    let prefers_protobuf = clauses().next()?.prefers_protobuf && chosen.form == Form::Object;
    let needs_yaml = clauses().all(|one| one.needs_yaml);
    Some(Accepted { needs_table, needs_yaml, prefers_protobuf, ..chosen })
}

/// Parses the `Accept` header for `/statusz`, which is text unless the client names its kind.
pub(crate) fn accepted_as_status(headers: &HeaderMap) -> Accepted {
    const KIND: [(&str, &str); 3] = [("as", "Statusz"), ("g", "config.k8s.io"), ("v", "v1beta1")];
    let text = headers.get(ACCEPT).and_then(|value| value.to_str().ok()).unwrap_or_default();
    let structured = text.split(',').map(split).find_map(|(kind, parameters)| {
        if KIND.iter().all(|pair| parameters.contains(pair)) { clause(kind) } else { None }
    });
    let structured = structured.filter(|accepted| accepted.encoding != Encoding::Protobuf);
    structured.unwrap_or(Accepted { form: Form::Text, ..Accepted::default() })
}

fn clause(text: &str) -> Option<Accepted> {
    let (kind, parameters) = split(text);
    if DOCUMENT.contains(&kind) {
        return Some(Accepted { form: Form::Document, ..Accepted::default() });
    }
    let encoding = match kind {
        "application/json" | "*/*" | "application/*" => Encoding::Json,
        "application/yaml" => Encoding::Yaml,
        crate::protocol::protobuf::MEDIA_TYPE => Encoding::Protobuf,
        _ => return None,
    };
    let of = |name: &str| {
        parameters.iter().find(|(key, _)| *key == name).map_or("", |(_, value)| *value)
    };
    let form = match (of("as"), of("g"), of("v")) {
        ("", _, _) => Form::Object,
        ("Table", "meta.k8s.io", "v1") => Form::Table("v1"),
        ("Table", "meta.k8s.io", "v1beta1") => Form::Table("v1beta1"),
        ("PartialObjectMetadata" | "PartialObjectMetadataList", "meta.k8s.io", "v1") => {
            Form::Partial("v1")
        }
        ("PartialObjectMetadata" | "PartialObjectMetadataList", "meta.k8s.io", "v1beta1") => {
            Form::Partial("v1beta1")
        }
        ("APIGroupDiscoveryList", "apidiscovery.k8s.io", "v2") => Form::Groups("v2"),
        ("APIGroupDiscoveryList", "apidiscovery.k8s.io", "v2beta1") => Form::Groups("v2beta1"),
        _ => return None,
    };
    let is_encodable =
        encoding != Encoding::Protobuf || matches!(form, Form::Object | Form::Partial(_));
    is_encodable.then_some(Accepted {
        encoding,
        form,
        needs_table: matches!(form, Form::Table(_)),
        needs_yaml: encoding == Encoding::Yaml,
        prefers_protobuf: encoding == Encoding::Protobuf && form == Form::Object,
    })
}

fn split(text: &str) -> (&str, Vec<(&str, &str)>) {
    let mut parts = text.split(';').map(str::trim);
    let kind = parts.next().unwrap_or_default();
    let pairs = parts.filter_map(|part| part.split_once('='));
    (kind, pairs.map(|(key, value)| (key.trim(), value.trim().trim_matches('"'))).collect())
}

/// The media type of the body without parameters; JSON by default.
pub(crate) fn content_type(headers: &HeaderMap) -> String {
    let text = headers.get(CONTENT_TYPE).and_then(|value| value.to_str().ok()).unwrap_or_default();
    let kind = split(text).0.to_ascii_lowercase();
    if kind.is_empty() { "application/json".to_owned() } else { kind }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of(text: &str) -> Option<Accepted> {
        let mut headers = HeaderMap::new();
        headers.insert(ACCEPT, text.parse().unwrap());
        accepted(&headers)
    }

    #[test]
    fn the_first_supported_media_type_is_chosen() {
        let table = of("application/json;as=Table;v=v1;g=meta.k8s.io,application/json").unwrap();
        assert_eq!(table.form, Form::Table("v1"));
        let unknown = of("application/json;as=Table;v=v9;g=meta.k8s.io, application/json").unwrap();
        assert_eq!(unknown, Accepted::default());
        assert_eq!(of("application/yaml").unwrap().encoding, Encoding::Yaml);
        assert_eq!(
            of("application/vnd.kubernetes.protobuf,application/json"),
            Some(Accepted { prefers_protobuf: true, ..Accepted::default() })
        );
        assert_eq!(of("application/vnd.kubernetes.protobuf").unwrap().encoding, Encoding::Protobuf);
        assert_eq!(of("text/html"), None);
    }
}
