//! Headers of upgrades and of browsers.

use hyper::HeaderMap;
use hyper::header::{HOST, HeaderName, ORIGIN, UPGRADE};
use hyper::http::uri::Authority;

/// The values of a header that contains a list, also across several lines.
pub(crate) fn listed(headers: &HeaderMap, name: &HeaderName) -> Vec<String> {
    let lines = headers.get_all(name).iter().filter_map(|line| line.to_str().ok());
    let names = lines.flat_map(|line| line.split(',')).map(str::trim);
    names.filter(|name| !name.is_empty()).map(str::to_owned).collect()
}

/// Whether a request asks for a WebSocket.
pub(crate) fn is_websocket(headers: &HeaderMap) -> bool {
    listed(headers, &UPGRADE).iter().any(|name| name.eq_ignore_ascii_case("websocket"))
}

/// Whether a request comes from a page of this server, or from no page at all. With HTTP/2, its host is the authority of
/// its URI.
pub(crate) fn is_same_origin(headers: &HeaderMap, authority: Option<&Authority>) -> bool {
    let Some(origin) = headers.get(ORIGIN) else { return true };
    let named = headers.get(HOST).and_then(|host| host.to_str().ok());
    let host = named.or_else(|| authority.map(Authority::as_str));
    let page = origin.to_str().ok().and_then(|origin| origin.split_once("://"));
    page.zip(host).is_some_and(|((_, page), host)| page.eq_ignore_ascii_case(host))
}
