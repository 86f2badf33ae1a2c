//! What all reverse proxies read from headers. Pure.

use hyper::header::{
    CONNECTION, COOKIE, HeaderMap, HeaderName, HeaderValue, TE, TRANSFER_ENCODING, UPGRADE,
};

/// Headers that concern one connection, besides the [`connection_options`].
pub static HOP_BY_HOP: [HeaderName; 6] = [
    CONNECTION,
    TE,
    TRANSFER_ENCODING,
    UPGRADE,
    HeaderName::from_static("keep-alive"),
    HeaderName::from_static("proxy-connection"),
];

/// The headers that `Connection` names.
pub fn connection_options(headers: &HeaderMap) -> impl Iterator<Item = HeaderName> {
    let lines = headers.get_all(CONNECTION).iter().filter_map(|line| line.to_str().ok());
    lines.flat_map(|line| line.split(',')).filter_map(|name| name.trim().parse().ok())
}

/// All cookies of a request. HTTP/2 clients may send each in a line of its own, but many HTTP/1.1 servers read
/// only one line (RFC 9113, section 8.2.3).
#[must_use]
pub fn joined_cookies(headers: &HeaderMap) -> Option<HeaderValue> {
    let lines: Vec<&[u8]> = headers.get_all(COOKIE).iter().map(HeaderValue::as_bytes).collect();
    HeaderValue::try_from(lines.join(&b"; "[..])).ok().filter(|all| !all.is_empty())
}
