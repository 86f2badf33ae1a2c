//! Cross-origin resource sharing, with the defaults of ingress-nginx. Pure.

use super::{Annotations, list};
use hyper::header::{self, HeaderMap, HeaderValue};

const METHODS: &str = "GET, PUT, POST, DELETE, PATCH, OPTIONS";
const HEADERS: &str = "DNT,Keep-Alive,User-Agent,X-Requested-With,If-Modified-Since,Cache-Control,Content-Type,Range,Authorization";
const MAX_AGE_SECS: &str = "1728000";

/// Which origins may read responses, and what they are told.
#[derive(Debug)]
pub(crate) struct Cors {
    /// In lower case; `None` for all.
    origins: Option<Vec<String>>,
    headers: HeaderMap,
}

impl Cors {
    pub(super) fn read(annotations: &mut Annotations<'_>) -> Option<Self> {
        if !annotations.flag("enable-cors")? {
            return None;
        }
        let mut headers = HeaderMap::new();
        for (annotation, name, default) in [
            ("cors-allow-methods", header::ACCESS_CONTROL_ALLOW_METHODS, Some(METHODS)),
            ("cors-allow-headers", header::ACCESS_CONTROL_ALLOW_HEADERS, Some(HEADERS)),
            ("cors-expose-headers", header::ACCESS_CONTROL_EXPOSE_HEADERS, None),
            ("cors-max-age", header::ACCESS_CONTROL_MAX_AGE, Some(MAX_AGE_SECS)),
        ] {
            if let Some(value) =
                annotations.header(annotation).or(default.map(HeaderValue::from_static))
            {
                headers.insert(name, value);
            }
        }
        if annotations.flag("cors-allow-credentials").unwrap_or(true) {
            headers
                .insert(header::ACCESS_CONTROL_ALLOW_CREDENTIALS, HeaderValue::from_static("true"));
        }
        // A list with an invalid entry is reported, but must not give way to the default, which allows everybody.
        let mut origins = None;
        annotations.parse(
            "cors-allow-origin",
            "* or origins such as https://example.com",
            |text| {
                if !list(text).any(|origin| origin == "*") {
                    origins = Some(list(text).map(str::to_ascii_lowercase).collect());
                }
                list(text).all(|origin| origin == "*" || origin.contains("://")).then_some(())
            },
        );
        Some(Self { origins, headers })
    }

    /// The `Access-Control-Allow-Origin` for a request; `None` if its origin is not allowed.
    pub(crate) fn allowed_origin(&self, request: &HeaderMap) -> Option<HeaderValue> {
        let Some(allowed) = &self.origins else { return Some(HeaderValue::from_static("*")) };
        let origin = request.get(header::ORIGIN)?;
        let text = origin.to_str().ok()?.to_ascii_lowercase();
        allowed.iter().any(|pattern| matches(pattern, &text)).then(|| origin.clone())
    }

    pub(crate) fn add_headers(
        &self,
        response: &mut HeaderMap,
        allowed_origin: Option<HeaderValue>,
    ) {
        if self.origins.is_some() {
            response.append(header::VARY, HeaderValue::from_static("Origin"));
        }
        if let Some(origin) = allowed_origin {
            response.insert(header::ACCESS_CONTROL_ALLOW_ORIGIN, origin);
            response.extend(self.headers.clone());
        }
    }
}

/// A `*` stands for one label of the host.
fn matches(pattern: &str, origin: &str) -> bool {
    let Some((before, after)) = pattern.split_once('*') else { return pattern == origin };
    let label = origin.strip_prefix(before).and_then(|rest| rest.strip_suffix(after));
    label.is_some_and(|label| !label.is_empty() && !label.contains(['.', '/', ':']))
}
