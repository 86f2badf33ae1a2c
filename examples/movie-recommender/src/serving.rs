//! Serving: computes the films that a viewer will like most when they are requested.
//!
//! Each pod watches all ratings, and checks the shared volume for the newest model and features. A file that cannot be
//! used is skipped.

use crate::viewers::{Viewer, Viewers};
use crate::web::{Refusal, Reply, Request, Service};
use hyper::StatusCode;
use movie_recommender_model::{Features, Knowledge, Model, Ratings, RecommendError, Shelf};
use quorate_api_client::Reflected;
use quorate_metrics::{Page, Type};
use quorate_resources::Object;
use quorate_seams::sync::RwLock;
use quorate_seams::{SharedClock, SystemClock, spawn_blocking, timeout};
use quorate_types::Revision;
use std::path::Path;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, RwLockReadGuard, RwLockWriteGuard};
use std::time::Duration;
use tokio::sync::watch;

/// Time between two checks of the volume.
const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// How long a request waits for a rating that the viewer has just given.
const FRESH_RATING_TIMEOUT: Duration = Duration::from_secs(1);

/// The service.
///
/// ```text
/// GET /recommendations/VIEWER?revision=1234      no older than that revision of the store
/// GET /popular                                   what most have seen
/// ```
#[derive(Debug)]
pub struct Serving {
    known: RwLock<Knowledge>,
    /// The store revision up to which the ratings are known.
    seen: watch::Sender<Revision>,
    /// Number of files on the volume that could not be used.
    refused: AtomicUsize,
    clock: SharedClock,
}

impl Default for Serving {
    fn default() -> Self {
        Self {
            known: RwLock::default(),
            seen: watch::Sender::default(),
            refused: AtomicUsize::default(),
            clock: SystemClock::shared(),
        }
    }
}

impl Serving {
    fn read(&self) -> RwLockReadGuard<'_, Knowledge> {
        self.known.read()
    }

    fn write(&self) -> RwLockWriteGuard<'_, Knowledge> {
        self.known.write()
    }

    /// Follows the ratings, models and features. Never ends.
    pub async fn follow(&self, viewers: &Viewers, volume: &Path) {
        let models = self.follow_files(volume, "model", Model::read, |known, number, model| {
            tracing::info!(number, "serving a new model");
            known.model = Some((number, Arc::new(model)));
        });
        let read = |bytes: &[u8]| serde_json::from_slice(bytes);
        let features =
            self.follow_files(volume, "features", read, |known, _, features: Features| {
                known.features = Some(Arc::new(features));
            });
        tokio::join!(self.follow_ratings(viewers), models, features);
    }

    async fn follow_ratings(&self, viewers: &Viewers) {
        let mut reflector = viewers.follow();
        loop {
            let revision = match reflector.next().await {
                Reflected::Listed(list) => {
                    let all = list.items.iter().filter_map(ratings).collect();
                    self.write().viewers = all;
                    Some(list.revision)
                }
                Reflected::Put(object) => {
                    let changed = ratings(&object);
                    self.write().viewers.extend(changed);
                    object.metadata.resource_version
                }
                Reflected::Deleted(object) => {
                    self.write().viewers.remove(&object.metadata.name);
                    object.metadata.resource_version
                }
            };
            self.seen.send_modify(|seen| *seen = revision.max(Some(*seen)).unwrap_or_default());
        }
    }

    async fn follow_files<T, E>(
        &self,
        volume: &Path,
        kind: &'static str,
        read: fn(&[u8]) -> Result<T, E>,
        take: fn(&mut Knowledge, u64, T),
    ) where
        T: Send + 'static,
        E: std::error::Error + Send + Sync + 'static,
    {
        let shelf = Shelf::new(volume, kind);
        let (mut at, mut refused) = (0, Vec::new());
        loop {
            let (shelf, mut known) = (shelf.clone(), refused.clone());
            let looked = spawn_blocking(move || {
                let found = shelf.newer(at, &mut known, read, |path, error| {
                    let path = path.display();
                    tracing::error!(%path, %error, "damaged file, keeping the previous one");
                });
                (found, known)
            });
            if let Some((found, known)) = looked.await {
                let new = known.iter().filter(|number| !refused.contains(number)).count();
                self.refused.fetch_add(new, Ordering::Relaxed);
                refused = known;
                if let Some((number, value)) = found {
                    at = number;
                    take(&mut self.write(), number, value);
                }
            }
            self.clock.sleep(POLL_INTERVAL).await;
        }
    }

    async fn recommend(&self, viewer: &str, revision: Option<&str>) -> Result<Reply, Refusal> {
        if let Some(revision) = revision {
            let revision = revision.parse().map(Revision);
            let revision = revision
                .map_err(|_| Refusal::new(StatusCode::BAD_REQUEST, "revision must be a number"))?;
            let mut seen = self.seen.subscribe();
            // After that time, an older state is better than no response.
            let news = async { drop(seen.wait_for(|seen| *seen >= revision).await) };
            timeout(&*self.clock, FRESH_RATING_TIMEOUT, news).await;
        }
        let case = self.read().of(viewer).map_err(refusal)?;
        Ok(Reply::text("application/json", case.recommend()))
    }
}

fn refusal(lacking: RecommendError) -> Refusal {
    let status = match lacking {
        RecommendError::Viewer(_) => StatusCode::NOT_FOUND,
        RecommendError::Files => StatusCode::SERVICE_UNAVAILABLE,
    };
    Refusal::new(status, lacking)
}

/// A viewer's name and ratings; `None` if the object is not a valid viewer.
fn ratings(object: &Object) -> Option<(String, Arc<Ratings>)> {
    let Viewer { metadata, spec } = Viewer::of(object)?;
    Some((metadata.name, Arc::new(spec.ratings)))
}

impl Service for Serving {
    async fn answer(&self, request: Request) -> Result<Reply, Refusal> {
        match (request.method.as_str(), &request.path()[..]) {
            ("GET", ["recommendations", viewer]) => {
                self.recommend(viewer, request.parameter("revision")).await
            }
            ("GET", ["popular"]) => {
                let popular = self.read().popular().map_err(refusal)?;
                Ok(Reply::text("application/json", popular))
            }
            _ => Err(request.unknown()),
        }
    }

    fn is_ready(&self) -> bool {
        self.read().model.is_some() && *self.seen.borrow() > Revision::NONE
    }

    fn measure(&self, page: &mut Page) {
        let (number, viewers) = {
            let known = self.read();
            (known.model.as_ref().map_or(0, |(number, _)| *number), known.viewers.len())
        };
        let refused = self.refused.load(Ordering::Relaxed);
        page.one("model_number", Type::Gauge, "Number of the model in use.", number);
        page.one("viewers", Type::Gauge, "Viewers with known ratings.", viewers);
        page.one(
            "files_refused_total",
            Type::Counter,
            "Damaged files of models and features.",
            refused,
        );
    }
}
