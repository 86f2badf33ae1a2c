//! Fetches manifests and blobs from registries and their mirrors, by the OCI distribution protocol.
//!
//! Not with the crate `oci-client`: it does not resume, and brings an HTTP client of its own, with
//! another verifier of certificates.

mod auth;
mod download;
mod endpoint;
#[cfg(test)]
mod fuzz;
mod http;
mod manifest;
mod proxy;
mod retry;
mod url;

use crate::{Digest, Failure, Remote};
use auth::Authorizer;
use endpoint::{Endpoint, Wanted};
use http::Client;
use hyper::Uri;
use proxy::Proxies;
use quorate_executor::Login;
use quorate_seams::SharedClock;
use std::collections::BTreeMap;
use std::io;
use std::path::PathBuf;
use url::RepositoryUrl;

pub(crate) use download::{Download, MakeRoom};
pub(crate) use manifest::{Blob, Manifest, nullable};

/// Maximum size of a manifest in bytes, the limit of registries.
pub(crate) const MAX_MANIFEST_BYTES: u64 = 4 << 20;
/// How many of a descriptor's `urls` are tried.
const MAX_URLS: usize = 8;

/// A client for registries.
#[derive(Debug)]
pub(crate) struct Registries {
    client: Client,
    mirrors: BTreeMap<String, String>,
    mirrors_only: bool,
}

/// Access to one repository, for one pull.
pub(crate) struct RepositoryClient<'a> {
    client: &'a Client,
    /// The mirror, and then the registry.
    endpoints: Vec<(RepositoryUrl, Endpoint<'a>)>,
}

impl Registries {
    pub(crate) fn new(clock: SharedClock, authorities: Option<PathBuf>) -> Self {
        let client = Client::new(clock, authorities, Proxies::from_env());
        Self { client, mirrors: BTreeMap::new(), mirrors_only: false }
    }

    pub(crate) fn with_mirrors(mut self, mirrors: BTreeMap<String, String>, only: bool) -> Self {
        let plain = mirrors.values().filter(|mirror| mirror.starts_with("http://"));
        self.client.insecure =
            plain.filter_map(|it| proxy::Origin::of(&it.parse().ok()?).ok()).collect();
        Self { mirrors, mirrors_only: only, ..self }
    }

    /// Downloads and verifies content from a web server, without any login.
    pub(crate) async fn download(
        &self,
        url: &Uri,
        digest: Digest,
        limit: u64,
        mut download: Download,
    ) -> Result<(), Failure> {
        let server = Endpoint::new(Authorizer::new(&self.client, "", Vec::new()), false);
        let wanted = Wanted { digest: Some(digest), limit, ..Wanted::default() };
        match Box::pin(server.fetch(url, wanted, &mut download)).await {
            Ok(_) => Ok(()),
            Err(Failure::Refused { registry, status, .. }) => {
                let reason =
                    format!("denied access with status {status}; use a public or signed URL");
                Err(Failure::Unfit { what: registry, reason })
            }
            Err(failure) => Err(failure),
        }
    }

    pub(crate) fn visit<'a>(
        &'a self,
        remote: &Remote,
        logins: &'a [Login],
    ) -> RepositoryClient<'a> {
        let is_registry = |host: &str| host.eq_ignore_ascii_case(&remote.registry);
        let mirror = self.mirrors.iter().find(|(registry, _)| is_registry(registry));
        let mirror = mirror.map(|(_, mirror)| RepositoryUrl::new(mirror, remote));
        let asks_registry =
            !mirror.as_ref().is_some_and(|it| self.mirrors_only || is_registry(&it.host));
        let registry = asks_registry.then(|| RepositoryUrl::new(&remote.registry, remote));
        let endpoints = mirror.into_iter().chain(registry).map(|url| {
            let logins = logins.iter().filter(|login| {
                [&url.name, &remote.name]
                    .iter()
                    .any(|name| login.is_for_repository(&url.host, name))
            });
            let authorizer = Authorizer::new(&self.client, &url.name, logins.collect());
            let has_fallback = asks_registry && !is_registry(&url.host);
            (url, Endpoint::new(authorizer, has_fallback))
        });
        RepositoryClient { client: &self.client, endpoints: endpoints.collect() }
    }
}

impl RepositoryClient<'_> {
    /// The manifest with this digest.
    pub(crate) async fn manifest(&self, digest: &Digest) -> Result<Vec<u8>, Failure> {
        self.read("manifests", *digest, MAX_MANIFEST_BYTES).await
    }

    /// The blob with this digest.
    pub(crate) async fn blob(&self, digest: &Digest, limit: u64) -> Result<Vec<u8>, Failure> {
        self.read("blobs", *digest, limit).await
    }

    /// Downloads and verifies a blob that may be too large for memory.
    pub(crate) async fn download(
        &self,
        digest: Digest,
        limit: u64,
        mut download: Download,
    ) -> Result<(), Failure> {
        let wanted = Wanted { digest: Some(digest), limit, ..Wanted::default() };
        self.fetch(&format!("blobs/{digest}"), &[], wanted, &mut download).await.map(drop)
    }

    /// The manifest of a tag; `None` if that is still the `known` one.
    pub(crate) async fn tag(
        &self,
        tag: &str,
        known: Option<Digest>,
    ) -> Result<Option<Vec<u8>>, Failure> {
        let wanted = Wanted { known, limit: MAX_MANIFEST_BYTES, ..Wanted::default() };
        let mut download = Download::in_memory();
        let found = self.fetch(&format!("manifests/{tag}"), &[], wanted, &mut download).await?;
        Ok((Some(found) != known).then_some(download.bytes))
    }

    /// Completes and verifies the download of a layer, whose descriptor has these fields.
    pub(crate) async fn layer(
        &self,
        digest: Digest,
        size: u64,
        urls: &[String],
        mut download: Download,
    ) -> Result<(), Failure> {
        let limit = size.max(MAX_MANIFEST_BYTES);
        let wanted = Wanted { digest: Some(digest), known: None, size, limit };
        self.fetch(&format!("blobs/{digest}"), urls, wanted, &mut download).await.map(drop)
    }

    async fn read(&self, sort: &str, digest: Digest, limit: u64) -> Result<Vec<u8>, Failure> {
        let wanted = Wanted { digest: Some(digest), limit, ..Wanted::default() };
        let mut download = Download::in_memory();
        self.fetch(&format!("{sort}/{digest}"), &[], wanted, &mut download).await?;
        Ok(download.bytes)
    }

    /// Asks one server after the other for a path of the repository, and then tries `urls`.
    async fn fetch(
        &self,
        path: &str,
        urls: &[String],
        wanted: Wanted,
        download: &mut Download,
    ) -> Result<Digest, Failure> {
        let invalid = || Failure::Form("its registry must be a host with an optional port".into());
        let anonymous = Endpoint::new(Authorizer::new(self.client, "", Vec::new()), false);
        let mut places: Vec<(Uri, _)> = Vec::new();
        for (repository, endpoint) in &self.endpoints {
            places.push((repository.join(path).parse().map_err(|_| invalid())?, endpoint));
        }
        places.sort_by_key(|(_, endpoint)| endpoint.has_failed());
        for url in urls.iter().take(MAX_URLS).filter_map(|url| url.parse().ok()) {
            if places.iter().all(|(from, _)| self.client.may_follow(from, &url)) {
                places.push((url, &anonymous));
            }
        }
        let mut failures = Vec::new();
        for (url, endpoint) in places {
            match Box::pin(endpoint.fetch(&url, wanted, download)).await {
                Err(failure) if !is_of_disk(&failure) => failures.push(failure),
                done => return done,
            }
        }
        Err(failures.into_iter().reduce(both).unwrap_or_else(invalid))
    }
}

fn is_of_disk(failure: &Failure) -> bool {
    matches!(failure, Failure::Io { what, .. } if what == endpoint::STORING)
}

/// The failures of two servers as one.
fn both(first: Failure, second: Failure) -> Failure {
    let what = format!("{first}; after that");
    match first.is_transient() || second.is_transient() {
        true => Failure::Io { what, source: io::Error::other(second) },
        false => Failure::Unfit { what: format!("{what}:"), reason: second.to_string() },
    }
}
