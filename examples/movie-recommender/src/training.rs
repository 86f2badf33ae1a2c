//! Training: makes a new model whenever there are new ratings. A model that is worse than the mean is not published,
//! and the last one stays in use.
//!
//! A watch delivers the ratings: reading all of them for each model would slow down other services on the same machine.

use crate::viewers::{Viewer, Viewers};
use movie_recommender_model::{Model, Ratings, Shelf, TrainError, Training};
use quorate_api_client::Reflected;
use quorate_seams::sync::Mutex;
use quorate_seams::{SystemClock, spawn_blocking};
use std::collections::BTreeMap;
use std::io;
use std::sync::MutexGuard;
use std::time::Duration;
use thiserror::Error;
use tokio::sync::Notify;

/// Why a training gave no model.
#[derive(Debug, Error)]
pub enum Failed {
    /// The ratings do not lead to a good model.
    #[error(transparent)]
    Training(#[from] TrainError),
    /// The model cannot be written.
    #[error("the model cannot be written: {0}")]
    Volume(#[from] io::Error),
}

/// Trains a model after each change of the ratings, with a pause in between. Never ends.
pub async fn train(viewers: &Viewers, models: &Shelf, training: Training, pause: Duration) {
    let known = RatingCache::default();
    tokio::join!(known.follow(viewers), known.learn(models, training, pause));
}

/// The ratings of all viewers.
#[derive(Debug, Default)]
struct RatingCache {
    /// Sorted by the names of the viewers, so that the same ratings always give the same model.
    ratings: Mutex<BTreeMap<String, Ratings>>,
    changed: Notify,
}

fn named(viewer: Viewer) -> (String, Ratings) {
    (viewer.metadata.name, viewer.spec.ratings)
}

impl RatingCache {
    fn lock(&self) -> MutexGuard<'_, BTreeMap<String, Ratings>> {
        self.ratings.lock()
    }

    /// Follows the ratings. Never ends.
    async fn follow(&self, viewers: &Viewers) {
        let mut reflector = viewers.follow();
        loop {
            match reflector.next().await {
                Reflected::Listed(list) => {
                    let all = list.items.iter().filter_map(Viewer::of).map(named).collect();
                    *self.lock() = all;
                }
                Reflected::Put(object) => self.lock().extend(Viewer::of(&object).map(named)),
                Reflected::Deleted(object) => drop(self.lock().remove(&object.metadata.name)),
            }
            self.changed.notify_one();
        }
    }

    /// Trains a model for all changes since the last one. Never ends.
    async fn learn(&self, models: &Shelf, training: Training, pause: Duration) {
        loop {
            self.changed.notified().await;
            match self.round(models, training).await {
                Ok((number, model)) => {
                    let (error, of_mean) = (model.held_out.error, model.held_out.error_of_mean);
                    tracing::info!(
                        number,
                        ratings = model.ratings,
                        error,
                        of_mean,
                        "published a new model"
                    );
                }
                Err(error) => {
                    tracing::error!(%error, "training failed, keeping the previous model");
                    // The same ratings would fail again, but the volume may recover.
                    if matches!(error, Failed::Volume(_)) {
                        self.changed.notify_one();
                    }
                }
            }
            SystemClock::shared().sleep(pause).await;
        }
    }

    async fn round(&self, models: &Shelf, training: Training) -> Result<(u64, Model), Failed> {
        let ratings: Vec<Ratings> = self.lock().values().cloned().collect();
        let models = models.clone();
        let made = spawn_blocking(move || {
            let model = training.run(&ratings)?;
            let number = models.publish(&model.bytes().map_err(io::Error::from)?)?;
            Ok::<_, Failed>((number, model))
        });
        made.await.unwrap_or_else(|| Err(io::Error::other("the training panicked").into()))
    }
}
