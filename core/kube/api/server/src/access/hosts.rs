//! Protects servers that require no credentials from web pages.
//!
//! A page can make a browser send requests to any address, including this machine's. But it cannot hide its origin:
//! if the page's own domain resolves to this server (DNS rebinding), the request has that name as its `Host`, and a
//! request from another site has that site as its `Origin`. Like `kubectl proxy`, this module checks these names.

use super::Action;
use crate::protocol::headers::is_same_origin;
use crate::protocol::response::Failure;
use hyper::HeaderMap;
use hyper::header::{HOST, HeaderName, ORIGIN};
use hyper::http::request::Parts;
use hyper::http::uri::Authority;
use std::collections::BTreeSet;
use std::net::IpAddr;

/// Names of the server, besides those that only this machine and its network can have.
#[derive(Debug)]
pub(super) struct Hosts(BTreeSet<String>);

impl Hosts {
    pub(super) fn new<S: Into<String>>(names: impl IntoIterator<Item = S>) -> Self {
        Self(names.into_iter().map(|name| name.into().to_ascii_lowercase()).collect())
    }

    /// Rejects requests for a foreign name or from a foreign page. A request without a host does not come from a
    /// browser.
    pub(super) fn check(&self, head: &Parts) -> Result<(), Failure> {
        let asked =
            text(&head.headers, &HOST).or_else(|| head.uri.authority().map(Authority::as_str));
        let refuse = |reason: String| {
            Err(Failure::Forbidden {
                user: "system:anonymous".to_owned(),
                action: Action::path(&head.method.as_str().to_ascii_lowercase(), head.uri.path()),
                reason,
            })
        };
        let Some(asked) = asked else { return Ok(()) };
        if !self.is_own(asked) {
            return refuse(format!(
                "host {asked:?} is not a name of this server (protection against DNS rebinding)"
            ));
        }
        if !is_same_origin(&head.headers, head.uri.authority()) {
            let page = text(&head.headers, &ORIGIN).unwrap_or_default();
            return refuse(format!("cross-origin request from {page:?}"));
        }
        Ok(())
    }

    /// IP addresses cannot belong to another site, and neither can names without a dot, because nobody can register
    /// them.
    fn is_own(&self, host: &str) -> bool {
        let Ok(authority) = host.parse::<Authority>() else { return false };
        let name = authority.host().trim_end_matches('.').to_ascii_lowercase();
        let address = name.trim_start_matches('[').trim_end_matches(']');
        address.parse::<IpAddr>().is_ok()
            || !name.contains('.')
            || name.ends_with(".localhost")
            || self.0.contains(&name)
    }
}

fn text<'h>(headers: &'h HeaderMap, name: &HeaderName) -> Option<&'h str> {
    headers.get(name).map(|value| value.to_str().unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use super::*;
    use hyper::Request;

    fn accepts(host: &str, origin: &str) -> bool {
        let mut request = Request::builder().method("POST").uri("/api/v1/namespaces/default/pods");
        for (name, value) in [(HOST, host), (ORIGIN, origin)] {
            if !value.is_empty() {
                request = request.header(name, value);
            }
        }
        let (head, ()) = request.body(()).unwrap().into_parts();
        Hosts::new(["api.example.org"]).check(&head).is_ok()
    }

    #[test]
    fn pages_of_other_sites_are_kept_out_under_whatever_name() {
        for host in [
            "127.0.0.1:8001",
            "[::1]:8001",
            "localhost:8001",
            "a.localhost",
            "devbox",
            "API.example.org",
        ] {
            assert!(accepts(host, ""), "{host}");
            assert!(accepts(host, &format!("http://{host}")), "{host}");
            for page in ["https://evil.example", "null", "http://127.0.0.1:3000"] {
                assert!(!accepts(host, page), "{page} to {host}");
            }
        }
        for host in
            ["evil.example", "evil.example:8001", "127.0.0.1.evil.example", "example.org", "a b"]
        {
            assert!(!accepts(host, ""), "{host}");
            assert!(!accepts(host, &format!("http://{host}")), "{host}");
        }
        assert!(accepts("", ""), "no browser leaves it out");
    }
}
