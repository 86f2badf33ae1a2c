//! Which credential providers are asked about an image, and the cache of their responses.

use super::provider_config::{self, ProviderConfig};
use super::provider_exec::{self, cache_keys};
use crate::Error;
use futures::future::join_all;
use quorate_executor::{ImageName, Login};
use quorate_seams::sync::Mutex;
use quorate_seams::{Clock, Monotonic, timeout};
use quorate_types::{ContextError, ErrorContext};
use std::collections::BTreeMap;
use std::fmt;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::OnceCell;

/// How long a provider may run, as with a kubelet.
const TIMEOUT: Duration = Duration::from_secs(60);

type Outcome = Result<Vec<Login>, ContextError>;

/// The kubelet's image credential providers: programs that fetch short-lived logins for registries. Clones share their
/// cache.
#[derive(Clone, Debug, Default)]
pub struct CredentialProviders(Arc<[Provider]>);

struct Provider {
    config: ProviderConfig,
    /// Responses by their cache key, with the boot time at which they expire.
    cache: Mutex<BTreeMap<String, (Monotonic, Vec<Login>)>>,
    /// The runs in progress, by image. Pods that start together share one.
    runs: Mutex<BTreeMap<String, Arc<OnceCell<Outcome>>>>,
}

impl CredentialProviders {
    /// Reads a `CredentialProviderConfig`, or a directory of them, whose programs are in `bin_dir`.
    ///
    /// # Errors
    /// [`Error::Option`] if it is missing or invalid, or if a program is not executable.
    pub fn load(config: impl AsRef<Path>, bin_dir: impl AsRef<Path>) -> Result<Self, Error> {
        let all = provider_config::load(config.as_ref(), bin_dir.as_ref()).map_err(|error| {
            Error::Option { option: "image_credential_providers", reason: error.to_string() }
        })?;
        let provider =
            |config| Provider { config, cache: Mutex::default(), runs: Mutex::default() };
        Ok(Self(all.into_iter().map(provider).collect()))
    }

    /// Whether any provider is for this image.
    pub(crate) fn matches(&self, image: &str) -> bool {
        repository(image).is_some_and(|name| self.0.iter().any(|it| it.matches(&name)))
    }

    /// The outcome of each provider that is for this image.
    pub(crate) async fn provide(&self, image: &str, clock: &dyn Clock) -> Vec<Outcome> {
        let Some(name) = repository(image) else { return Vec::new() };
        let matching = self.0.iter().filter(|it| it.matches(&name));
        let asked: Vec<_> = matching.map(|it| it.provide(&name, clock)).collect();
        join_all(asked).await
    }
}

impl Provider {
    /// `matchImages` has the syntax of the keys of logins.
    fn matches(&self, image: &str) -> bool {
        let (host, path) = image.split_once('/').unwrap_or_default();
        self.config.match_images.iter().cloned().any(|registry| {
            Login { registry, user: String::new(), password: String::new() }
                .is_for_repository(host, path)
        })
    }

    async fn provide(&self, image: &str, clock: &dyn Clock) -> Outcome {
        if let Some(logins) = self.cached(image, clock.boot_time()) {
            return Ok(logins);
        }
        let run = {
            let mut runs = self.runs.lock();
            runs.retain(|_, run| Arc::strong_count(run) > 1 && !run.initialized());
            Arc::clone(runs.entry(image.to_owned()).or_default())
        };
        let outcome = run.get_or_init(|| self.run(image, clock)).await.clone();
        outcome.with_context(|| format!("credential provider {}", self.config.name))
    }

    fn cached(&self, image: &str, now: Monotonic) -> Option<Vec<Login>> {
        let mut cache = self.cache.lock();
        cache.retain(|_, (expiry, _)| now < *expiry);
        cache_keys(image).into_iter().find_map(|(_, key)| Some(cache.get(key)?.1.clone()))
    }

    async fn run(&self, image: &str, clock: &dyn Clock) -> Outcome {
        let response = timeout(clock, TIMEOUT, provider_exec::run(&self.config, image)).await;
        let response = response.ok_or_else(|| format!("no response within {TIMEOUT:?}"))??;
        let expiry = clock.boot_time() + response.cache_duration;
        self.cache.lock().insert(response.cache_key, (expiry, response.logins.clone()));
        Ok(response.logins)
    }
}

impl fmt::Debug for Provider {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Provider").field("name", &self.config.name).finish_non_exhaustive()
    }
}

/// An image as a kubelet names it to providers: with Docker's defaults, without tag or digest. `None` if it is in no
/// registry.
pub(crate) fn repository(image: &str) -> Option<String> {
    let name = match image.strip_prefix("oci://") {
        Some(artifact) => ImageName::split_with_registry(artifact),
        None if image.contains("://") => return None,
        None => ImageName::split(image),
    };
    Some(format!("{}/{}", name.registry, name.repository))
}
