//! Hop-by-hop headers, and those that tell a pod about the client. Pure.

use hyper::header::{
    CONNECTION, CONTENT_LENGTH, COOKIE, EXPECT, FORWARDED, HOST, HeaderMap, HeaderName,
    HeaderValue, TE, TRAILER, TRANSFER_ENCODING, UPGRADE,
};
use quorate_http::proxy_headers::{HOP_BY_HOP, connection_options, joined_cookies};
use std::net::{IpAddr, SocketAddr};

/// The host that a client has requested.
static FORWARDED_HOST: HeaderName = HeaderName::from_static("x-forwarded-host");

/// The client of a connection, and how it has connected.
#[derive(Debug)]
pub(crate) struct ClientInfo {
    pub(crate) by: IpAddr,
    pub(crate) secure: bool,
    /// The headers that tell pods about it; they are the same for every request.
    told: Vec<(HeaderName, HeaderValue)>,
}

impl ClientInfo {
    /// A client that has connected to the address `at`, with TLS or without.
    pub(crate) fn new(by: IpAddr, at: SocketAddr, secure: bool) -> Self {
        let scheme = HeaderValue::from_static(if secure { "https" } else { "http" });
        let client = HeaderValue::try_from(by.to_string()).ok();
        let told = [
            ("x-forwarded-for", client.clone()),
            ("x-forwarded-port", Some(HeaderValue::from(at.port()))),
            ("x-forwarded-proto", Some(scheme)),
            ("x-real-ip", client),
        ];
        let told = told.into_iter();
        let told = told.filter_map(|(name, value)| Some((HeaderName::from_static(name), value?)));
        Self { by, secure, told: told.collect() }
    }
}

/// The protocol to which a client wants to upgrade, such as `websocket`. Never HTTP/2: its requests would pass the
/// tunnel without meeting any rule.
pub(crate) fn upgrade(headers: &HeaderMap) -> Option<HeaderValue> {
    let wants = connection_options(headers).any(|name| name == UPGRADE);
    let is_http2 = |all: &HeaderValue| {
        let mut all = all.as_bytes().split(|byte| *byte == b',').map(<[u8]>::trim_ascii);
        all.any(|it| {
            [&b"h2c"[..], b"h2", b"http/2", b"http/2.0"]
                .iter()
                .any(|name| it.eq_ignore_ascii_case(name))
        })
    };
    headers.get(UPGRADE).filter(|protocols| wants && !is_http2(protocols)).cloned()
}

/// Removes hop-by-hop headers, except `TE: trailers`, which gRPC requires.
pub(crate) fn strip(headers: &mut HeaderMap) {
    // Most requests and responses have none of them, and few headers.
    if !headers.keys().any(|name| HOP_BY_HOP.contains(name)) {
        return;
    }
    // The body was read by its chunks, so a length beside them says nothing about it (RFC 9112, section 6.3).
    if headers.contains_key(TRANSFER_ENCODING) {
        headers.remove(CONTENT_LENGTH);
    }
    let named: Vec<HeaderName> = connection_options(headers).collect();
    let trailers = headers.get_all(TE).iter().any(|line| {
        line.to_str().is_ok_and(|line| line.split(',').any(|coding| coding.trim() == "trailers"))
    });
    // A client must not remove these by naming them in `Connection`.
    let kept = |name: &HeaderName| *name == HOST || *name == TRAILER;
    for name in named.iter().filter(|name| !kept(name)).chain(&HOP_BY_HOP) {
        headers.remove(name);
    }
    if trailers {
        headers.insert(TE, HeaderValue::from_static("trailers"));
    }
}

/// Joins the cookies of a request, if they are in several lines.
pub(crate) fn join_cookies(headers: &mut HeaderMap) {
    if headers.get_all(COOKIE).iter().count() > 1
        && let Some(joined) = joined_cookies(headers)
    {
        headers.insert(COOKIE, joined);
    }
}

/// Sets the headers of an upgrade to a protocol, in a request or in a response.
pub(crate) fn set_upgrade(headers: &mut HeaderMap, protocol: HeaderValue) {
    headers.insert(CONNECTION, HeaderValue::from_static("upgrade"));
    headers.insert(UPGRADE, protocol);
}

/// Sets the headers that tell a pod about the client, and drops what the client itself says there.
pub(crate) fn forwarded(headers: &mut HeaderMap, asked: &ClientInfo, host: &HeaderValue) {
    headers.remove(FORWARDED);
    // hyper answers `Expect: 100-continue` itself when it reads the client's body.
    headers.remove(EXPECT);
    headers.insert(&FORWARDED_HOST, host.clone());
    for (name, value) in &asked.told {
        headers.insert(name, value.clone());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn headers(lines: &[(&str, &str)]) -> HeaderMap {
        let parse = |(name, value): &(&str, &str)| {
            (name.parse::<HeaderName>().unwrap(), HeaderValue::from_str(value).unwrap())
        };
        lines.iter().map(parse).collect()
    }

    fn names(headers: &HeaderMap) -> Vec<&str> {
        let mut names: Vec<&str> = headers.keys().map(HeaderName::as_str).collect();
        names.sort_unstable();
        names
    }

    #[test]
    fn hop_by_hop_headers_are_removed() {
        let mut asked = headers(&[
            ("connection", "Upgrade, x-private"),
            ("connection", "keep-alive, host"),
            ("upgrade", "websocket"),
            ("host", "a.test"),
            ("x-private", "1"),
            ("keep-alive", "5"),
            ("te", "gzip, trailers"),
            ("accept", "*/*"),
        ]);
        assert_eq!(upgrade(&asked).unwrap(), "websocket");
        strip(&mut asked);
        assert_eq!(names(&asked), ["accept", "host", "te"]);
        assert_eq!(asked["te"], "trailers");
        assert_eq!(upgrade(&headers(&[("upgrade", "websocket")])), None, "without a connection");
    }

    #[test]
    fn a_client_cannot_spoof_forwarded_headers() {
        let mut told = headers(&[("x-forwarded-for", "10.0.0.1"), ("forwarded", "for=10.0.0.1")]);
        let at = SocketAddr::from(([192, 168, 7, 1], 443));
        let asked = ClientInfo::new([192, 168, 7, 9].into(), at, true);
        forwarded(&mut told, &asked, &HeaderValue::from_static("a.test"));
        assert!(!told.contains_key("forwarded"));
        assert_eq!(
            (&told["x-forwarded-for"], &told["x-forwarded-port"]),
            (&HeaderValue::from_static("192.168.7.9"), &HeaderValue::from_static("443"))
        );
        assert_eq!(told["x-forwarded-proto"], "https");
    }
}
