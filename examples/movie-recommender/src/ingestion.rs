//! Ingestion: accepts ratings from users and from a data set, and writes them to the cluster's store.

use crate::viewers::{ViewerSpec, Viewers};
use crate::web::{Refusal, Reply, Request, Service};
use futures::{StreamExt, TryStreamExt, stream};
use hyper::StatusCode;
use movie_recommender_model::{Catalogue, FilmId, Population, Stars};
use quorate_resources::Error;
use serde::Deserialize;
use serde_json::json;

/// Limit on the length of a display name, in characters.
const NAME: usize = 80;
/// Number of viewers that are written at the same time.
const CONCURRENCY: usize = 8;

/// The service.
///
/// ```text
/// POST /viewers                          {"displayName": "Zoë"}
/// GET  /viewers/VIEWER
/// PUT  /viewers/VIEWER/ratings/FILM      {"stars": 4.5}
/// ```
///
/// Responses to writes contain the `revision` from which on the write is visible.
#[derive(Debug)]
pub struct Ingestion {
    viewers: Viewers,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
struct NewViewer {
    display_name: String,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct NewRating {
    stars: Stars,
}

impl Ingestion {
    /// Writes to these viewers.
    #[must_use]
    pub fn new(viewers: Viewers) -> Self {
        Self { viewers }
    }

    async fn add(&self, NewViewer { display_name }: NewViewer) -> Result<Reply, Refusal> {
        let display_name = display_name.trim().to_owned();
        if !(1..=NAME).contains(&display_name.chars().count()) {
            let reason = format!("displayName must have 1 to {NAME} characters");
            return Err(Refusal::new(StatusCode::BAD_REQUEST, reason));
        }
        let spec = ViewerSpec { display_name, ..ViewerSpec::default() };
        let added = self.viewers.add(None, spec).await.map_err(refusal)?.metadata;
        Reply::json(&json!({ "viewer": added.name, "revision": added.resource_version }))
    }

    async fn rate(&self, viewer: &str, film: &str, rating: NewRating) -> Result<Reply, Refusal> {
        let known =
            film.parse().ok().filter(|film: &FilmId| Catalogue::get().position(*film).is_some());
        let unknown = || Refusal::new(StatusCode::NOT_FOUND, format!("there is no film {film:?}"));
        let film = known.ok_or_else(unknown)?;
        let rated = self.viewers.rate(viewer, film, rating.stars).await;
        let revision = rated.map_err(refusal)?;
        Reply::json(&json!({ "revision": revision }))
    }
}

impl Service for Ingestion {
    async fn answer(&self, request: Request) -> Result<Reply, Refusal> {
        match (request.method.as_str(), &request.path()[..]) {
            ("POST", ["viewers"]) => self.add(request.json()?).await,
            ("GET", ["viewers", viewer]) => {
                Reply::json(&self.viewers.get(viewer).await.map_err(refusal)?.spec)
            }
            ("PUT", ["viewers", viewer, "ratings", film]) => {
                self.rate(viewer, film, request.json()?).await
            }
            _ => Err(request.unknown()),
        }
    }
}

fn refusal(error: Error) -> Refusal {
    let status = match error {
        Error::NotFound { .. } => StatusCode::NOT_FOUND,
        Error::AlreadyExists { .. } => StatusCode::CONFLICT,
        Error::Invalid { .. } | Error::TooLarge { .. } => StatusCode::BAD_REQUEST,
        _ => StatusCode::SERVICE_UNAVAILABLE,
    };
    Refusal::new(status, error)
}

/// Writes viewers of the generated data set into the store, and returns the number of their ratings. Existing viewers
/// are not changed, so an interrupted import can be repeated.
///
/// # Errors
/// The store does not respond.
pub async fn import(viewers: &Viewers, count: u32) -> Result<usize, Error> {
    let population = Population::default();
    let add = |viewer: u32| {
        let ratings = population.ratings(viewer);
        async move {
            let count = ratings.0.len();
            let spec = ViewerSpec { display_name: format!("Viewer {viewer}"), ratings };
            match viewers.add(Some(&format!("viewer-{viewer:04}")), spec).await {
                Err(error) if !error.is_already_exists() => Err(error),
                _ => Ok(count),
            }
        }
    };
    let written = stream::iter(0..count).map(add).buffer_unordered(CONCURRENCY);
    written.try_fold(0, |sum, ratings| async move { Ok(sum + ratings) }).await
}
