//! The URLs of repositories. Pure.

use crate::Remote;

/// The names of Docker Hub, and its actual host.
const DOCKER_HUB: [&str; 2] = ["docker.io", "index.docker.io"];
const DOCKER_HUB_HOST: &str = "registry-1.docker.io";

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
}
