//! The data of a server of recommendations, and the responses that it computes from them.
//!
//! Both servers use this, and bring in ratings, models and features in their own ways.

use crate::{Features, Model, Ratings, Recommendations};
use std::collections::HashMap;
use std::sync::Arc;
use thiserror::Error;

/// Number of films in one response.
const TOP: usize = 20;
/// Number of films that are offered for rating.
const SEEN: usize = 100;

/// The newest model and statistics, and the ratings of all viewers.
#[derive(Debug, Default)]
pub struct Knowledge {
    /// The model, with its number.
    pub model: Option<(u64, Arc<Model>)>,
    /// The statistics of all films.
    pub features: Option<Arc<Features>>,
    /// The ratings by the names of the viewers.
    pub viewers: HashMap<String, Arc<Ratings>>,
}

/// Why there is no response.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum RecommendError {
    /// There is no viewer of this name.
    #[error("there is no viewer {0:?}")]
    Viewer(String),
    /// There is no model, or there are no statistics.
    #[error("there is nothing on the volume yet")]
    Files,
}

/// Everything that is needed to recommend films to one viewer.
#[derive(Clone, Debug)]
pub struct Case {
    rated: Arc<Ratings>,
    number: u64,
    model: Arc<Model>,
    features: Option<Arc<Features>>,
}

impl Knowledge {
    /// Collects what is needed for one viewer. This is quick, so that the caller can release its lock before it
    /// computes the recommendations.
    ///
    /// # Errors
    /// There is no such viewer, or no model.
    pub fn of(&self, viewer: &str) -> Result<Case, RecommendError> {
        let rated = self.viewers.get(viewer).cloned();
        let rated = rated.ok_or_else(|| RecommendError::Viewer(viewer.to_owned()))?;
        let (number, model) = self.model.clone().ok_or(RecommendError::Files)?;
        Ok(Case { rated, number, model, features: self.features.clone() })
    }

    /// The films with the most ratings, as JSON.
    ///
    /// # Errors
    /// There are no statistics yet.
    pub fn popular(&self) -> Result<Vec<u8>, RecommendError> {
        let features = self.features.as_ref().ok_or(RecommendError::Files)?;
        // Serializing texts and numbers cannot fail.
        Ok(serde_json::to_vec(&features.most_seen(SEEN)).unwrap_or_default())
    }
}

impl Case {
    /// The films that the viewer will like most, as JSON. A viewer without ratings gets the best rated ones.
    #[must_use]
    pub fn recommend(&self) -> Vec<u8> {
        let films = match self.features.as_ref().filter(|_| self.rated.0.is_empty()) {
            Some(features) => features.best_rated(TOP),
            None => self.model.top(&self.model.taste(&self.rated), &self.rated, TOP),
        };
        Recommendations { model: self.number, films }.into_json()
    }
}
