//! The headers that Spin adds to each request, and which the routers of its SDKs read. Pure.
//!
//! Invariant: if a task has routes, no client can choose the value of one of these headers.

use crate::guest::setting;
use crate::handler::authority;
use hyper::Request;
use hyper::header::{HeaderName, HeaderValue};
use hyper::http::uri::PathAndQuery;
use quorate_executor::TaskConfig;
use std::net::SocketAddr;

/// The routes of a Spin component, separated by spaces.
const ROUTES: &str = "QUORATE_SPIN_ROUTES";
/// Further routes are ignored, because each request is compared with all.
const MAX_ROUTES: usize = 256;
/// How the header for a parameter of a route begins.
const PARAMETER: &str = "spin-path-match-";

/// The routes of one task.
pub(crate) struct SpinRoutes(Vec<String>);

/// What a part of a route matches, from the least specific.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Segment {
    Rest,
    Parameter,
    Exact,
}

struct Match<'a> {
    route: &'a str,
    segments: Vec<Segment>,
    parameters: Vec<(&'a str, &'a str)>,
    /// What a trailing wildcard stands for.
    rest: &'a str,
}

impl SpinRoutes {
    pub(crate) fn of(spec: &TaskConfig) -> Option<Self> {
        setting(spec, ROUTES).map(Self::parse)
    }

    fn parse(list: &str) -> Self {
        Self(list.split_whitespace().take(MAX_ROUTES).map(str::to_owned).collect())
    }

    pub(crate) fn set_headers<B>(&self, request: &mut Request<B>, client: SocketAddr) {
        let uri = request.uri().clone();
        let matches = self.0.iter().filter_map(|route| Match::of(route, uri.path()));
        // What an Ingress or a probe sends to this container is meant for its component, whatever the path is.
        let best = matches.max_by(|a, b| a.segments.cmp(&b.segments)).unwrap_or(Match {
            route: "/...",
            segments: Vec::new(),
            parameters: Vec::new(),
            rest: uri.path(),
        });
        let host = authority(request).unwrap_or_default();
        let url =
            format!("http://{host}{}", uri.path_and_query().map_or("/", PathAndQuery::as_str));

        let headers = request.headers_mut();
        let forged: Vec<_> =
            headers.keys().filter(|name| name.as_str().starts_with(PARAMETER)).cloned().collect();
        for name in forged {
            headers.remove(name);
        }
        let mut set = |name: &str, value: &str| {
            let Ok(name) = HeaderName::from_bytes(name.as_bytes()) else { return };
            headers.remove(&name);
            if let Ok(value) = HeaderValue::from_str(value) {
                // It is left out if the request has too many headers.
                let _ = headers.try_insert(name, value);
            }
        };
        set("spin-full-url", &url);
        set("spin-path-info", best.rest);
        let absolute = format!("/{}", best.route.trim_start_matches('/'));
        set("spin-matched-route", absolute.trim_end_matches('/'));
        set("spin-raw-component-route", best.route);
        set("spin-component-route", best.route.strip_suffix("/...").unwrap_or(best.route));
        set("spin-base-path", "/");
        set("spin-client-addr", &client.to_string());
        for (name, value) in best.parameters {
            set(&format!("{PARAMETER}{}", name.replace('_', "-")), value);
        }
    }
}

impl<'a> Match<'a> {
    fn of(route: &'a str, mut path: &'a str) -> Option<Self> {
        let mut found = Self { route, segments: Vec::new(), parameters: Vec::new(), rest: "" };
        for wanted in route.split('/').filter(|it| !it.is_empty()) {
            if matches!(wanted, "..." | "*") {
                found.segments.push(Segment::Rest);
                return Some(Self { rest: path, ..found });
            }
            let tail = path.strip_prefix('/')?;
            let (actual, rest) = tail.split_at(tail.find('/').unwrap_or(tail.len()));
            path = rest;
            match wanted.strip_prefix(':') {
                Some(name) if !actual.is_empty() => {
                    found.parameters.push((name, actual));
                    found.segments.push(Segment::Parameter);
                }
                None if wanted == actual => found.segments.push(Segment::Exact),
                _ => return None,
            }
        }
        // The end of a route is more specific than a wildcard in its place.
        found.segments.push(Segment::Exact);
        matches!(path, "" | "/").then_some(found)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The headers that a component gets for a request with forged ones.
    fn headers(path: &str) -> hyper::HeaderMap {
        let routes = SpinRoutes::parse("/users/... /users/:user_id/... /users/me /users/me/...");
        let request = Request::get(path).header("host", "shop:81");
        let request =
            request.header("spin-client-addr", "1").header("spin-path-match-user-id", "1");
        let mut request = request.body(()).unwrap();
        routes.set_headers(&mut request, "192.0.2.1:9".parse().unwrap());
        request.headers().clone()
    }

    #[test]
    fn the_most_specific_route_divides_the_path() {
        for (path, route, rest, user) in [
            ("/users", "/users/...", "", None),
            ("/users/", "/users/...", "/", None),
            ("/users/7/cart/?all", "/users/:user_id/...", "/cart/", Some("7")),
            ("/users/me", "/users/me", "", None),
            ("/users/me/cart", "/users/me/...", "/cart", None),
            ("/usership", "/...", "/usership", None),
        ] {
            let headers = headers(path);
            let get = |name: &str| headers.get(name).map(|it| it.to_str().unwrap().to_owned());
            assert_eq!(get("spin-matched-route").unwrap(), route, "{path}");
            assert_eq!(get("spin-path-info").unwrap(), rest, "{path}");
            assert_eq!(get("spin-path-match-user-id").as_deref(), user, "{path}");
        }
    }

    #[test]
    fn a_request_gets_its_url_its_route_and_its_client() {
        let headers = headers("/users/7?all");
        assert_eq!(headers["spin-full-url"], "http://shop:81/users/7?all");
        assert_eq!(headers["spin-raw-component-route"], "/users/:user_id/...");
        assert_eq!(headers["spin-component-route"], "/users/:user_id");
        assert_eq!(headers["spin-base-path"], "/");
        assert_eq!(headers["spin-client-addr"], "192.0.2.1:9");
    }
}
