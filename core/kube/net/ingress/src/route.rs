//! What a rule does with a request before it goes to a pod: refuses, redirects or rewrites it. Pure.

use crate::forward::{Answer, own};
use crate::headers::ClientInfo;
use crate::routes::{PathMatch, normal, without_port};
use crate::rules::Backend;
use crate::settings::{Settings, Template};
use hyper::body::{Body, Incoming};
use hyper::header::{HeaderValue, LOCATION};
use hyper::http::uri::PathAndQuery;
use hyper::{Request, StatusCode, Uri};
use std::sync::Arc;

/// Certificate authorities ask here over plain HTTP.
const ACME_CHALLENGES: &str = "/.well-known/acme-challenge";
const HTTPS_PORT: u16 = 443;

/// One rule of an Ingress.
#[derive(Debug)]
pub(crate) struct Route {
    /// In lower case; empty for all hosts.
    pub(crate) host: String,
    pub(crate) path: String,
    pub(crate) kind: PathMatch,
    /// `None` for a backend of an unsupported kind, or of an Ingress that is closed.
    pub(crate) backend: Option<Backend>,
    pub(crate) settings: Arc<Settings>,
}

impl Route {
    /// Prepares a request for its pod. The error is the response of the proxy itself.
    pub(crate) fn prepare(
        &self,
        request: &mut Request<Incoming>,
        client: &ClientInfo,
    ) -> Result<(), Answer> {
        let settings = &*self.settings;
        if !settings.admits(client.by) {
            return Err(own(StatusCode::FORBIDDEN));
        }
        if let Some(root) = &settings.app_root
            && request.uri().path() == "/"
        {
            return Err(redirect(StatusCode::FOUND, root));
        }
        if let Some((status, target)) = &settings.redirect {
            return Err(redirect(*status, &self.expand(target, request.uri())));
        }
        if request.body().size_hint().lower() > settings.max_body_bytes {
            return Err(own(StatusCode::PAYLOAD_TOO_LARGE));
        }
        if let Some(prefix) = &settings.forwarded_prefix {
            request.headers_mut().insert("x-forwarded-prefix", prefix.clone());
        }
        if let (Some(target), PathMatch::Pattern(_)) = (&settings.rewrite, &self.kind)
            && target.text != self.path
        {
            *request.uri_mut() = self.rewritten(target, request.uri())?;
        }
        Ok(())
    }

    fn rewritten(&self, target: &Template, uri: &Uri) -> Result<Uri, Answer> {
        let mut text = self.expand(target, uri);
        // As in nginx, the request's query is added unless the target ends with a question mark.
        if target.text.ends_with('?') {
            text.pop();
        } else if let Some(query) = uri.query() {
            text.push(if text.contains('?') { '&' } else { '?' });
            text.push_str(query);
        }
        if target.is_url() {
            return Err(redirect(StatusCode::FOUND, &text));
        }
        if !text.starts_with('/') {
            text.insert(0, '/');
        }
        match text.parse::<PathAndQuery>() {
            // With `/files(.*)` and `/public/$1`, a request for `/files../x` would leave the target.
            Ok(path) if !path.path().split('/').any(|element| element == "..") => Ok(path.into()),
            _ => Err(own(StatusCode::BAD_REQUEST)),
        }
    }

    fn expand(&self, target: &Template, uri: &Uri) -> String {
        let path = normal(uri.path());
        let groups = match &self.kind {
            PathMatch::Pattern(pattern) => pattern.captures(path.as_bytes()),
            _ => None,
        };
        target.expand(groups.as_ref(), request_uri(uri))
    }
}

/// Sends a client to the same URL with HTTPS; `None` if it has to stay with HTTP.
pub(crate) fn to_https(host: &str, port: u16, uri: &Uri) -> Option<Answer> {
    if normal(uri.path()).starts_with(ACME_CHALLENGES) {
        return None;
    }
    let port = if port == HTTPS_PORT { String::new() } else { format!(":{port}") };
    let location = format!("https://{}{port}{}", without_port(host), request_uri(uri));
    Some(redirect(StatusCode::PERMANENT_REDIRECT, &location))
}

fn request_uri(uri: &Uri) -> &str {
    uri.path_and_query().map_or("/", PathAndQuery::as_str)
}

fn redirect(status: StatusCode, location: &str) -> Answer {
    let Ok(location) = HeaderValue::from_str(location) else { return own(StatusCode::BAD_REQUEST) };
    let mut answer = own(status);
    answer.headers_mut().insert(LOCATION, location);
    answer
}
