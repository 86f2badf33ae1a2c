//! Films, viewers and ratings, and the model that learns from them: a matrix factorization with biases.
//!
//! This is a package of its own because it is compiled with optimizations even for tests.

mod catalogue;
mod features;
mod knowledge;
mod model;
mod population;
mod random;
mod rating;
mod shelf;

pub use catalogue::{Catalogue, Film, FilmId, Genre};
pub use features::Features;
pub use knowledge::{Case, Knowledge, RecommendError};
pub use model::{HeldOut, Model, ModelError, Pick, Recommendations, Taste, TrainError, Training};
pub use population::Population;
pub use rating::{NoRating, Ratings, Stars};
pub use shelf::{Shelf, Unusable};
