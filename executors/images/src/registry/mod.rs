//! Fetches artifacts from registries by digest, with the necessary subset of the OCI distribution
//! protocol.
//!
//! Not with the crate `oci-client`, because it adds reqwest and sixty more dependencies for two
//! requests.

mod auth;
#[cfg(test)]
mod fuzz;
mod http;
mod manifest;
mod proxy;

use crate::{Digest, Failure, Remote};
use auth::Challenge;
use http::{Client, HttpResponse};
use hyper::Uri;
use hyper::header::{ACCEPT, AUTHORIZATION};
use proxy::Proxies;
use quorate_executor::Login;
use quorate_seams::SharedClock;
use std::fs::File;
use std::path::PathBuf;

pub(crate) use manifest::{Manifest, Part};

/// Maximum size of a manifest in bytes, the limit of registries.
pub(crate) const MAX_MANIFEST_BYTES: u64 = 4 << 20;

/// The names of Docker Hub, and its actual host.
const DOCKER_HUB: [&str; 2] = ["docker.io", "index.docker.io"];
const DOCKER_HUB_HOST: &str = "registry-1.docker.io";

/// A client for registries.
#[derive(Debug)]
pub(crate) struct Registries {
    client: Client,
}

/// Access to one repository, with or without credentials.
pub(crate) struct RepositoryClient<'a> {
    client: &'a Client,
    remote: &'a Remote,
    /// The pod's logins for the registry.
    logins: Vec<&'a Login>,
    /// The `Authorization` header, once the registry has requested one.
    authorization: Option<String>,
}

impl Registries {
    pub(crate) fn new(clock: SharedClock, authorities: Option<PathBuf>) -> Self {
        Self { client: Client::new(clock, authorities, Proxies::from_env()) }
    }

    pub(crate) fn visit<'a>(
        &'a self,
        remote: &'a Remote,
        logins: &'a [Login],
    ) -> RepositoryClient<'a> {
        let is_for = |login: &&Login| login.is_for_repository(&remote.registry, &remote.name);
        let logins = logins.iter().filter(is_for).collect();
        RepositoryClient { client: &self.client, remote, logins, authorization: None }
    }
}

/// The authentication that a registry requests, if it has denied access. If it accepts either,
/// prefer a token to a password, because a token grants less.
fn challenge(answer: &HttpResponse) -> Option<Challenge> {
    let headers = answer.challenges.iter().filter(|_| answer.status == 401);
    let challenges = headers.filter_map(|header| auth::parse(header));
    challenges.max_by_key(|one| matches!(one, Challenge::Bearer(_)))
}

/// Whether a registry is on this machine. Local registries use HTTP, as is customary.
fn is_local(registry: &str) -> bool {
    let host = registry.rsplit_once(':').map_or(registry, |(host, port)| {
        if port.bytes().all(|byte| byte.is_ascii_digit()) { host } else { registry }
    });
    let host = host.trim_matches(['[', ']']);
    host == "localhost" || host.parse().is_ok_and(|ip: std::net::IpAddr| ip.is_loopback())
}

/// Whether a registry may send the node to this token server.
fn may_ask(registry: &str, server: &str) -> bool {
    is_local(registry) || server.parse::<Uri>().is_ok_and(|url| url.scheme_str() == Some("https"))
}

/// The URL of a repository. On Docker Hub, a name without a namespace is in `library`.
fn repository_url(Remote { registry, name, .. }: &Remote) -> String {
    if DOCKER_HUB.contains(&registry.as_str()) {
        let namespace = if name.contains('/') { "" } else { "library/" };
        return format!("https://{DOCKER_HUB_HOST}/v2/{namespace}{name}");
    }
    let scheme = if is_local(registry) { "http" } else { "https" };
    format!("{scheme}://{registry}/v2/{name}")
}

impl RepositoryClient<'_> {
    /// The manifest with this digest.
    pub(crate) async fn manifest(&mut self, digest: &Digest) -> Result<Vec<u8>, Failure> {
        self.fetch("manifests", &digest.to_string(), MAX_MANIFEST_BYTES, None).await
    }

    /// The layer with this digest.
    pub(crate) async fn blob(&mut self, digest: &Digest, limit: u64) -> Result<Vec<u8>, Failure> {
        self.fetch("blobs", &digest.to_string(), limit, None).await
    }

    /// Content by its digest or tag. With a `sink`, it is written there instead of being returned.
    pub(crate) async fn fetch(
        &mut self,
        sort: &str,
        reference: &str,
        limit: u64,
        sink: Option<&File>,
    ) -> Result<Vec<u8>, Failure> {
        let what = format!("{}/{sort}/{reference}", repository_url(self.remote));
        let url: Uri = what.parse().map_err(|_| {
            Failure::Form("its registry must be a host with an optional port".into())
        })?;
        let mut answer = self.ask(&url, limit, sink).await.map_err(Failure::io(&what))?;
        let Some(challenge) = challenge(&answer) else { return self.check_response(answer, &url) };
        // Like a kubelet, try all logins: each may have access to other repositories. If they have
        // expired, the artifact may still be public.
        let logins: Vec<_> = self.logins.iter().copied().map(Some).chain([None]).collect();
        for login in logins {
            let shown = self.credentials(&challenge, login).await?;
            if shown.is_none() || shown == self.authorization {
                continue;
            }
            self.authorization = shown;
            answer = self.ask(&url, limit, sink).await.map_err(Failure::io(&what))?;
            // Some registries hide what a user may not see.
            if !matches!(answer.status, 401 | 403 | 404) {
                break;
            }
        }
        self.check_response(answer, &url)
    }

    async fn ask(
        &self,
        url: &Uri,
        limit: u64,
        sink: Option<&File>,
    ) -> std::io::Result<HttpResponse> {
        let mut headers = vec![(ACCEPT, manifest::ACCEPTED.to_owned())];
        headers.extend(self.authorization.clone().map(|value| (AUTHORIZATION, value)));
        self.client.get_into(url.clone(), headers, limit, sink).await
    }

    /// The `Authorization` header that the registry requests, for a login or for nobody; `None` if
    /// there is none.
    async fn credentials(
        &self,
        challenge: &Challenge,
        login: Option<&Login>,
    ) -> Result<Option<String>, Failure> {
        match challenge {
            Challenge::Basic => Ok(login.map(auth::basic)),
            // A registry elsewhere must not direct the node to what listens on its loopback.
            Challenge::Bearer(realm) if !may_ask(&self.remote.registry, &realm.url) => {
                let reason = format!("names a token server without TLS, {}", realm.url);
                Err(Failure::Unfit { what: self.remote.registry.clone(), reason })
            }
            Challenge::Bearer(realm) => {
                let token = auth::token(self.client, realm, login).await;
                token.map_err(Failure::io(format!("asking {} for a token", realm.url)))
            }
        }
    }

    fn check_response(&self, answer: HttpResponse, url: &Uri) -> Result<Vec<u8>, Failure> {
        let registry = self.remote.registry.clone();
        match answer.status {
            200 => Ok(answer.body),
            404 => Err(Failure::Missing(url.to_string())),
            status @ (401 | 403) => {
                let advice = match self.logins.is_empty() {
                    false => "the pull secret's user may lack access to it",
                    true => {
                        "name a pull secret with a login for it, or run `docker login` on the node"
                    }
                };
                Err(Failure::Refused { registry, status, advice })
            }
            status => {
                let source = std::io::Error::other(format!("the registry responded with {status}"));
                Err(Failure::Io { what: url.to_string(), source })
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_short_name_on_docker_hub_is_in_the_library() {
        for (registry, name, url) in [
            ("docker.io", "web", "https://registry-1.docker.io/v2/library/web"),
            ("index.docker.io", "team/web", "https://registry-1.docker.io/v2/team/web"),
            ("a.test", "web", "https://a.test/v2/web"),
        ] {
            let (registry, name, digest) = (registry.into(), name.into(), Digest::of(b""));
            assert_eq!(repository_url(&Remote { registry, name, digest }), url);
        }
    }

    #[test]
    fn only_registries_of_this_machine_go_without_tls() {
        for local in ["localhost", "localhost:5000", "127.0.0.1:5000", "127.9.9.9", "[::1]:5000"] {
            assert!(is_local(local), "{local}");
        }
        for remote in ["ghcr.io", "10.0.0.1:5000", "localhost.example.com", "[fd00::1]:5000"] {
            assert!(!is_local(remote), "{remote}");
        }
    }

    #[test]
    fn only_a_registry_of_this_machine_may_name_a_token_server_without_tls() {
        assert!(may_ask("a.test", "https://auth.test/token"));
        assert!(may_ask("localhost:5000", "http://localhost:5001/token"));
        assert!(!may_ask("a.test", "http://localhost:5001/token"));
    }
}
