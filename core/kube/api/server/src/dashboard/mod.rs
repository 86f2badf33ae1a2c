//! The dashboard: a page at `/dashboard/`.
//!
//! It uses the API like every other client. This module serves only static files without any data; users still have to
//! sign in. There is no build step: browsers get the files in `static/` as they are.
//!
//! Invariant: the page runs only the scripts of this folder, and no other page can embed it.

mod files;

use crate::protocol::response::{Reply, reply};
use bytes::Bytes;
use files::{FILES, File};
use hyper::header::{
    ACCEPT, ALLOW, CONTENT_SECURITY_POLICY, ETAG, HeaderName, HeaderValue, IF_NONE_MATCH, LOCATION,
    REFERRER_POLICY, X_CONTENT_TYPE_OPTIONS,
};
use hyper::{Method, Request, StatusCode};

/// The path of the page.
const ROOT: &str = "/dashboard/";

/// What the page may do: load its own files and talk to its own server.
const POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; \
                      connect-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'";

/// Headers of every file.
const HEADERS: [(HeaderName, &str); 4] = [
    (CONTENT_SECURITY_POLICY, POLICY),
    (X_CONTENT_TYPE_OPTIONS, "nosniff"),
    (REFERRER_POLICY, "no-referrer"),
    (HeaderName::from_static("cross-origin-opener-policy"), "same-origin"),
];

/// The response to a request for the page or one of its files; `None` if the API has to answer.
pub(crate) fn answer<B>(request: &Request<B>) -> Option<Reply> {
    let path = request.uri().path();
    // A person who opens the server's address in a browser wants a page.
    if path == "/" && is_browser(request) {
        return Some(redirect("dashboard/"));
    }
    if path == ROOT.trim_end_matches('/') {
        return Some(redirect("dashboard/"));
    }
    let name = path.strip_prefix(ROOT)?;
    if !matches!(*request.method(), Method::GET | Method::HEAD) {
        let mut reply = reply::text(405, "the dashboard supports only GET and HEAD\n");
        reply.headers_mut().insert(ALLOW, HeaderValue::from_static("GET, HEAD"));
        return Some(reply);
    }
    let Some(file) = FILES.iter().find(|file| file.name == name) else {
        return Some(reply::text(404, "no such file in the dashboard\n"));
    };
    let known = request.headers().get(IF_NONE_MATCH);
    Some(send(file, known.and_then(|tag| tag.to_str().ok())))
}

fn is_browser<B>(request: &Request<B>) -> bool {
    let accepted = request.headers().get(ACCEPT).and_then(|value| value.to_str().ok());
    accepted.is_some_and(|kinds| kinds.contains("text/html"))
}

/// Redirects to a relative path, because a proxy may serve the API below a path of its own.
fn redirect(to: &'static str) -> Reply {
    let mut reply = reply::text(307, "");
    reply.headers_mut().insert(LOCATION, HeaderValue::from_static(to));
    reply
}

/// Sends a file, unless the browser has it already.
fn send(file: &File, known: Option<&str>) -> Reply {
    let tag = file.tag();
    let fresh = known.is_some_and(|known| known.split(',').any(|one| one.trim() == tag));
    let content = if fresh { Bytes::new() } else { Bytes::from_static(file.content) };
    let mut reply = reply::bytes(file.kind, content);
    if fresh {
        *reply.status_mut() = StatusCode::NOT_MODIFIED;
    }
    let headers = reply.headers_mut();
    headers.extend(HEADERS.map(|(name, value)| (name, HeaderValue::from_static(value))));
    if let Ok(tag) = HeaderValue::from_str(&tag) {
        headers.insert(ETAG, tag);
    }
    reply
}

#[cfg(test)]
mod tests;
