//! A request, independent of the server that receives it.

use bytes::Bytes;
use hyper::Method;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, PercentEncode, utf8_percent_encode};
use std::time::Duration;

/// The default time limit for the start of the response.
const TIMEOUT: Duration = Duration::from_secs(10);

/// A request: method, path with query parameters, and a JSON body unless it is empty.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Call {
    pub(crate) method: Method,
    pub(crate) path: String,
    pub(crate) body: Bytes,
    /// The protocol to which the connection is upgraded.
    pub(crate) protocol: Option<&'static str>,
    /// The time limit for the head of the response.
    pub(crate) timeout: Duration,
}

impl Call {
    /// A GET request for a path.
    pub fn get(path: impl Into<String>) -> Self {
        Self::new(Method::GET, path, Bytes::new())
    }

    /// A POST request with a JSON body.
    pub fn post(path: impl Into<String>, body: impl Into<Bytes>) -> Self {
        Self::new(Method::POST, path, body)
    }

    /// A request with any method.
    pub fn new(method: Method, path: impl Into<String>, body: impl Into<Bytes>) -> Self {
        let (path, body) = (path.into(), body.into());
        Self { method, path, body, protocol: None, timeout: TIMEOUT }
    }

    /// Sets how long the server may take to start its response; 10 seconds by default. The time for sending the body does
    /// not count, and a distant server gets up to 15 seconds more.
    #[must_use]
    pub fn timeout(mut self, limit: Duration) -> Self {
        self.timeout = limit;
        self
    }

    /// Adds a query parameter.
    #[must_use]
    pub fn with(mut self, name: &str, value: &str) -> Self {
        self.path.push(if self.path.contains('?') { '&' } else { '?' });
        self.path.push_str(name);
        self.path.push('=');
        self.path.extend(escaped(value));
        self
    }

    /// The path with its query parameters.
    #[must_use]
    pub fn path(&self) -> &str {
        &self.path
    }

    /// Whether the request changes nothing, so that it may be repeated.
    pub(crate) fn reads(&self) -> bool {
        self.method == Method::GET
    }
}

/// Everything but the unreserved characters of RFC 3986.
const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');

/// Escapes a text for use in a path or as the value of a query parameter.
pub(crate) fn escaped(text: &str) -> PercentEncode<'_> {
    utf8_percent_encode(text, ESCAPED)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parameters_are_escaped_and_joined() {
        let call = Call::get("/api/v1/pods").with("fieldSelector", "spec.nodeName=a b");
        let call = call.with("watch", "true");
        assert_eq!(call.path, "/api/v1/pods?fieldSelector=spec.nodeName%3Da%20b&watch=true");
    }
}
