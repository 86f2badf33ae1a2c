//! Rejects requests from pages of other sites.
//!
//! A browser lets every page send requests to every address, including this machine's, with the user's client
//! certificate. It only hides the responses, and not even those of WebSockets. But it reports the origin of the
//! page.

use super::refused;
use crate::access::PeerCertificates;
use crate::protocol::headers::{is_same_origin, is_websocket};
use crate::protocol::response::Reply;
use hyper::header::{AUTHORIZATION, ORIGIN, UPGRADE, USER_AGENT};
use hyper::{Method, Request};

/// Headers that browsers add to the handshake of a WebSocket. A page cannot remove them.
const OF_BROWSERS: [&str; 4] = ["accept-language", "cache-control", "pragma", "sec-fetch-mode"];

/// Removes `Origin` from the handshake of a WebSocket that has credentials and is not from a browser: some libraries
/// always send one, with any value. Call it before a token is taken from the subprotocols, which pages can set.
pub(crate) fn drop_origin_of_program<B>(request: &mut Request<B>) {
    let headers = request.headers();
    if !headers.contains_key(ORIGIN) || !is_websocket(headers) {
        return;
    }
    let certificates = request.extensions().get::<PeerCertificates>();
    let has_credentials =
        headers.contains_key(AUTHORIZATION) || certificates.is_some_and(|all| !all.0.is_empty());
    let is_browser = OF_BROWSERS.iter().any(|name| headers.contains_key(*name))
        || headers.get(USER_AGENT).is_some_and(|name| name.as_bytes().starts_with(b"Mozilla/"));
    if has_credentials && !is_browser {
        request.headers_mut().remove(ORIGIN);
    }
}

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

#[cfg(test)]
mod tests {
    use super::*;
    use hyper::header::HOST;

    #[test]
    fn only_programs_with_credentials_open_sockets_with_any_origin() {
        let (token, go) = (("authorization", "Bearer a"), ("user-agent", "e2e.test/v1.34"));
        for (headers, certificates, is_refused) in [
            (&[token, go][..], 0, false),
            (&[go], 1, false),
            (&[go], 0, true),
            (&[("sec-websocket-protocol", "a, base64url.bearer.authorization.k8s.io.YQ")], 0, true),
            (&[("user-agent", "Mozilla/5.0")], 1, true),
            (&[go, ("pragma", "no-cache")], 1, true),
            (&[token, ("sec-fetch-mode", "websocket")], 0, true),
        ] {
            let request =
                Request::get("/api").header(HOST, "api.test").header(UPGRADE, "websocket");
            let request =
                headers.iter().fold(request, |it, (name, value)| it.header(*name, *value));
            let chain = PeerCertificates(vec![vec![0].into(); certificates].into());
            let request = request.header(ORIGIN, "http://localhost").extension(chain);
            let mut request = request.body(()).unwrap();
            drop_origin_of_program(&mut request);
            assert_eq!(refusal(&request).is_some(), is_refused, "{headers:?}");
        }
    }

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
