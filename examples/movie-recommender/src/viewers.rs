//! Viewers and their ratings, stored in the cluster as custom resources.
//!
//! A rating is acknowledged once a majority of the store's members has written it to disk. Writing the same rating
//! again has no effect, so a client that got no response can retry.

use movie_recommender_model::{FilmId, Ratings, Stars};
use quorate_api_client::{Call, Client, ClientOptions, OptionsError, Reflector, Selection};
use quorate_resources::{Error, Kind, KindInfo, Metadata, Object, Registry};
use quorate_seams::{SharedClock, SystemClock};
use quorate_types::{ObjectKey, Revision, name};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use std::sync::Arc;
use std::time::Duration;
use thiserror::Error;

/// How long a write is retried while the store has no leader.
const RETRY_TIMEOUT: Duration = Duration::from_secs(15);
const PAUSE: Duration = Duration::from_millis(50);

/// A user who rates films.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Viewer {
    /// The object's metadata. Its name identifies the viewer.
    pub metadata: Metadata,
    /// The viewer's data.
    pub spec: ViewerSpec,
}

/// The data of a viewer.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ViewerSpec {
    /// The name that the page shows: any text.
    pub display_name: String,
    /// The viewer's ratings.
    #[serde(default)]
    pub ratings: Ratings,
}

impl Viewer {
    /// Decodes a viewer. The API accepts any key among the ratings, so a viewer that was edited by hand may be invalid:
    /// it is skipped, and does not affect the others.
    pub(crate) fn of(object: &Object) -> Option<Self> {
        let viewer = object.decode::<Self>();
        viewer.inspect_err(|error| tracing::warn!(%error, "ignoring an invalid viewer")).ok()
    }
}

impl Kind for Viewer {
    const GROUP: &'static str = "movies.example";
    const VERSION: &'static str = "v1";
    const KIND: &'static str = "Viewer";
    const PLURAL: &'static str = "viewers";
    const NAMESPACED: bool = true;
}

/// Why there is no connection to the cluster.
#[derive(Debug, Error)]
pub enum ConnectError {
    /// The environment lacks a variable.
    #[error("the variable {0} is not set")]
    Variable(&'static str),
    /// The URLs of the servers are invalid.
    #[error(transparent)]
    Options(#[from] OptionsError),
    /// The kind is registered already.
    #[error(transparent)]
    Kind(#[from] Error),
}

/// The viewers of a namespace, through the cluster's API.
#[derive(Clone, Debug)]
pub struct Viewers {
    client: Client,
    namespace: String,
    clock: SharedClock,
}

impl Viewers {
    /// Connects as a pod does: with the variables `API_SERVER`, which may contain several URLs separated by commas, and
    /// `NAMESPACE`.
    ///
    /// # Errors
    /// A variable is missing or invalid.
    pub fn of_pod() -> Result<Self, ConnectError> {
        let variable = |name| std::env::var(name).map_err(|_| ConnectError::Variable(name));
        Self::connect(&variable("API_SERVER")?, &variable("NAMESPACE")?)
    }

    /// Uses these servers, which are given by URLs separated by commas. The first request opens the connection.
    ///
    /// # Errors
    /// The URLs are invalid.
    pub fn connect(servers: &str, namespace: &str) -> Result<Self, ConnectError> {
        let options = ClientOptions::new(servers.split(','))?.name("movie-recommender");
        let mut registry = Registry::new();
        registry.register(KindInfo::of::<Viewer>())?;
        let clock = SystemClock::shared();
        let client = Client::new(options, Arc::new(registry), clock.clone())?;
        Ok(Self { client, namespace: namespace.to_owned(), clock })
    }

    fn key(&self, name: &str) -> ObjectKey {
        ObjectKey::namespaced(self.namespace.clone(), name)
    }

    /// Adds a viewer with this name, or with a generated one that starts with `guest-`.
    ///
    /// # Errors
    /// The name is taken, or the store does not respond.
    pub async fn add(&self, name: Option<&str>, spec: ViewerSpec) -> Result<Viewer, Error> {
        let metadata = Metadata {
            name: name.unwrap_or_default().to_owned(),
            generate_name: name.is_none().then(|| "guest-".to_owned()),
            namespace: Some(self.namespace.clone()),
            ..Metadata::default()
        };
        self.client.create(&Object::from_kind(&Viewer { metadata, spec })?).await?.decode()
    }

    /// One viewer.
    ///
    /// # Errors
    /// There is no such viewer, or the store does not respond.
    pub async fn get(&self, name: &str) -> Result<Viewer, Error> {
        // Invalid names are not sent to the server.
        if name::check_dns_subdomain(name).is_err() {
            return Err(Error::NotFound { kind: Viewer::group_kind(), key: self.key(name) });
        }
        self.client.get(&Viewer::group_kind(), &self.key(name)).await?.decode()
    }

    /// All viewers with valid ratings, in the order of their names.
    ///
    /// # Errors
    /// The store does not respond.
    pub async fn all(&self) -> Result<Vec<Viewer>, Error> {
        let list = self.client.list(&self.selection()).await?;
        Ok(list.items.iter().filter_map(Viewer::of).collect())
    }

    /// All viewers, and every later change.
    #[must_use]
    pub fn follow(&self) -> Reflector {
        Reflector::new(self.client.clone(), self.selection())
    }

    fn selection(&self) -> Selection {
        Selection::of(Viewer::group_kind()).namespace(self.namespace.clone())
    }

    /// Rates a film. Returns the revision from which on the rating is visible.
    ///
    /// # Errors
    /// There is no such viewer, or the store does not respond for a long time. The rating may have been written all the
    /// same.
    pub async fn rate(&self, viewer: &str, film: FilmId, stars: Stars) -> Result<Revision, Error> {
        let end = self.clock.now() + RETRY_TIMEOUT;
        loop {
            match self.try_rate(viewer, film, stars).await {
                // The viewer was changed at the same time, or the store is electing a leader.
                Err(error) if is_passing(&error) && self.clock.now() < end => {
                    tracing::debug!(%error, viewer, "cannot write the rating, trying again");
                    self.clock.sleep(PAUSE).await;
                }
                outcome => return outcome,
            }
        }
    }

    async fn try_rate(&self, viewer: &str, film: FilmId, stars: Stars) -> Result<Revision, Error> {
        let mut found = self.get(viewer).await?;
        if found.spec.ratings.0.insert(film, stars) != Some(stars) {
            found = self.client.update(&Object::from_kind(&found)?).await?.decode()?;
        }
        Ok(found.metadata.resource_version.unwrap_or_default())
    }

    /// The address of a Service of the same namespace, as `host:port`; `None` if there is none yet.
    ///
    /// # Errors
    /// The API does not respond.
    pub async fn service(
        &self,
        name: &str,
    ) -> Result<Option<String>, quorate_api_client::Unanswered> {
        let path = format!("/api/v1/namespaces/{}/services/{name}", self.namespace);
        let (_, body) = self.client.channel().ask(&Call::get(path)).await?;
        let service: Value = serde_json::from_slice(&body).unwrap_or_default();
        let host = service.pointer("/spec/clusterIP").and_then(Value::as_str);
        let port = service.pointer("/spec/ports/0/port").and_then(Value::as_u64);
        Ok(host.zip(port).map(|(host, port)| format!("{host}:{port}")))
    }
}

/// Whether the same write may succeed a little later.
fn is_passing(error: &Error) -> bool {
    matches!(error, Error::Conflict { .. } | Error::Contended { .. } | Error::Store(_))
}
