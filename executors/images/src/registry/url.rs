//! The URLs of repositories and of redirects. Pure.

use crate::Remote;
use hyper::Uri;
use percent_encoding::{AsciiSet, CONTROLS, percent_encode};
use std::io;

/// The names of Docker Hub, and its actual host.
const DOCKER_HUB: [&str; 2] = ["docker.io", "index.docker.io"];
const DOCKER_HUB_HOST: &str = "registry-1.docker.io";
/// What some servers fail to escape in a `Location`.
const UNSAFE: &AsciiSet = &CONTROLS.add(b' ').add(b'"').add(b'<').add(b'>').add(b'`');

/// Where a registry, or a mirror of it, has a repository.
pub(super) struct RepositoryUrl {
    /// With its port, as logins name it.
    pub(super) host: String,
    /// The name that the repository has there.
    pub(super) name: String,
    /// The URL up to and including `/v2/`.
    root: String,
    query: String,
}

impl RepositoryUrl {
    /// `server` is `[scheme://]host[:port][/path]`. What follows `/v2` in the path is a prefix of
    /// the repository's name.
    pub(super) fn new(server: &str, remote: &Remote) -> Self {
        let (scheme, rest) = server.split_once("://").map_or((None, server), |(a, b)| (Some(a), b));
        let (host, path) = rest.split_at(rest.find('/').unwrap_or(rest.len()));
        let scheme = scheme.unwrap_or(if is_local(host) { "http" } else { "https" });
        let path = path.trim_end_matches('/');
        let closed = format!("{path}/");
        let (path, prefix) = closed.split_once("/v2/").unwrap_or((path, ""));
        let is_hub = DOCKER_HUB.contains(&host);
        let library = if is_hub && !remote.name.contains('/') { "library/" } else { "" };
        let root = format!("{scheme}://{}{path}/v2/", if is_hub { DOCKER_HUB_HOST } else { host });
        // A mirror may serve several registries.
        let is_mirror = !host.eq_ignore_ascii_case(&remote.registry);
        let query = if is_mirror { format!("?ns={}", remote.registry) } else { String::new() };
        Self {
            host: host.to_owned(),
            name: format!("{prefix}{library}{}", remote.name),
            root,
            query,
        }
    }

    /// The URL of a path such as `manifests/latest`.
    pub(super) fn join(&self, path: &str) -> String {
        format!("{}{}/{path}{}", self.root, self.name, self.query)
    }
}

/// Whether a registry is on this machine. Local registries use HTTP, as is customary.
pub(super) fn is_local(registry: &str) -> bool {
    let host = registry.rsplit_once(':').map_or(registry, |(host, port)| {
        if port.bytes().all(|byte| byte.is_ascii_digit()) { host } else { registry }
    });
    let host = host.trim_matches(['[', ']']);
    host == "localhost" || host.parse().is_ok_and(|ip: std::net::IpAddr| ip.is_loopback())
}

/// Resolves the location of a redirect, as RFC 3986 says.
pub(super) fn resolve(base: &Uri, location: &[u8]) -> io::Result<Uri> {
    let location = percent_encode(location, UNSAFE).to_string();
    let (path, rest) = location.split_at(location.find(['?', '#']).unwrap_or(location.len()));
    let scheme = base.scheme_str().unwrap_or("https");
    let whole = if path.split_once("://").is_some_and(|(scheme, _)| !scheme.contains('/')) {
        location.clone()
    } else if path.starts_with("//") {
        format!("{scheme}:{location}")
    } else {
        let mut segments: Vec<_> = base.path().split('/').skip(1).collect();
        if !path.is_empty() {
            let kept = if path.starts_with('/') { 0 } else { segments.len().saturating_sub(1) };
            segments.truncate(kept);
            for segment in path.trim_start_matches('/').split('/') {
                match segment {
                    "." => {}
                    ".." => _ = segments.pop(),
                    name => segments.push(name),
                }
            }
        }
        let authority = base.authority().map(ToString::to_string).unwrap_or_default();
        format!("{scheme}://{authority}/{}{rest}", segments.join("/"))
    };
    whole.parse().map_err(io::Error::other)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Digest;

    #[test]
    fn a_repository_has_a_url_at_its_registry_and_at_a_mirror() {
        let hub = |name| format!("https://{DOCKER_HUB_HOST}/v2/{name}/x");
        for (server, registry, name, url) in [
            (DOCKER_HUB[0], DOCKER_HUB[0], "web", &*hub("library/web")),
            (DOCKER_HUB[1], DOCKER_HUB[1], "team/web", &*hub("team/web")),
            ("a.test", "a.test", "web", "https://a.test/v2/web/x"),
            ("http://a.test:5000", "a.test:5000", "web", "http://a.test:5000/v2/web/x"),
            ("https://localhost", "localhost", "web", "https://localhost/v2/web/x"),
            ("localhost:5000", "a.test", "web", "http://localhost:5000/v2/web/x?ns=a.test"),
            ("m.test/cache/", "a.test", "web", "https://m.test/cache/v2/web/x?ns=a.test"),
            ("m.test/cache/v2", "a.test", "web", "https://m.test/cache/v2/web/x?ns=a.test"),
            ("m.test/v2/cache", "a.test", "web", "https://m.test/v2/cache/web/x?ns=a.test"),
        ] {
            let (registry, name, digest) = (registry.into(), name.into(), Digest::of(b""));
            assert_eq!(
                RepositoryUrl::new(server, &Remote { registry, name, digest }).join("x"),
                url
            );
        }
    }

    #[test]
    fn only_registries_of_this_machine_go_without_tls() {
        for local in ["localhost", "localhost:5000", "127.0.0.1:5000", "127.9.9.9", "[::1]:5000"] {
            assert!(is_local(local), "{local}");
        }
        for remote in ["a.test", "10.0.0.1:5000", "localhost.example.com", "[fd00::1]:5000"] {
            assert!(!is_local(remote), "{remote}");
        }
    }

    #[test]
    fn a_location_may_be_relative() {
        let base = Uri::from_static("https://a:1/v2/web/x?q");
        for (location, url) in [
            ("http://b/y", "http://b/y"),
            ("//b/y", "https://b/y"),
            ("/y//z?to=https://b/../c", "https://a:1/y//z?to=https://b/../c"),
            ("y", "https://a:1/v2/web/y"),
            ("./../sha256:0#part", "https://a:1/v2/sha256:0"),
            ("../../../y", "https://a:1/y"),
            ("?signed=a%2Fb c", "https://a:1/v2/web/x?signed=a%2Fb%20c"),
        ] {
            assert_eq!(resolve(&base, location.as_bytes()).unwrap().to_string(), url);
        }
    }
}
