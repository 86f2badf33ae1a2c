//! Rejects requests from pages of other sites.
//!
//! A browser lets every page send requests to every address, including this machine's, with the user's client
//! certificate. It only hides the responses, and not even those of WebSockets. But it reports the origin of the
//! page.

use super::refused;
use crate::response::Reply;
use hyper::header::{HOST, ORIGIN, UPGRADE};
use hyper::http::uri::Authority;
use hyper::{HeaderMap, Method, Request};

/// Refuses a request of another site's page that would change something, or read through a WebSocket.
pub(crate) fn refusal<B>(request: &Request<B>) -> Option<Reply> {
    let headers = request.headers();
    let reads = matches!(*request.method(), Method::GET | Method::HEAD | Method::OPTIONS);
    if (reads && !headers.contains_key(UPGRADE))
        || is_same_origin(headers, request.uri().authority())
    {
        return None;
    }
    let message = "cross-origin request: Origin does not match Host, which a reverse proxy has to \
                   forward";
    Some(refused(403, "Forbidden", message))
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pages_of_other_sites_neither_write_nor_open_sockets() {
        let refuses = |method: &str, uri: &str, headers: &[(&str, &str)]| {
            let mut request = Request::builder().method(method).uri(uri);
            for (name, value) in headers {
                request = request.header(*name, *value);
            }
            refusal(&request.body(()).unwrap()).is_some()
        };
        let (host, own) = (("host", "127.0.0.1:8001"), ("origin", "http://127.0.0.1:8001"));
        let (other, socket) = (("origin", "https://example.com"), ("upgrade", "websocket"));
        assert!(!refuses("POST", "/api", &[host]), "kubectl is no page");
        assert!(!refuses("POST", "/api", &[host, own]));
        assert!(!refuses("GET", "/api", &[host, other]), "the browser hides the answer");
        assert!(!refuses("GET", "/api", &[host, own, socket]));
        assert!(refuses("GET", "/api", &[host, other, socket]));
        for method in ["POST", "PUT", "PATCH", "DELETE"] {
            assert!(refuses(method, "/api", &[host, other]), "{method}");
        }
        assert!(refuses("POST", "/api", &[host, ("origin", "null")]), "a page without a site");
        let http2 = "https://api.test:6443/api";
        assert!(!refuses("POST", http2, &[("origin", "https://api.test:6443")]));
        assert!(refuses("POST", http2, &[other]));
    }
}
