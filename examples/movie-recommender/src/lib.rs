//! A movie recommender of five services, each of which is a command of the program `recommender`.
//!
//! ```text
//! people ──► page ──► ingestion ──► viewers: objects in the cluster's store
//!              │                        │           │             │
//!              │                        │ watch     │ schedule    │ all the time
//!              │                        ▼           ▼             ▼
//!              └─────────────────────► serving   features      training
//!                                         ▲           │             │
//!                                         └───────────┴─ a volume ──┘
//! ```
//!
//! The program `showcase` starts a cluster, runs the services on it and checks them.

pub mod ingestion;
mod page;
mod serving;
pub mod training;
mod viewers;

pub use movie_recommender_model::{
    Case, Catalogue, Features, Film, FilmId, Genre, HeldOut, Knowledge, Model, ModelError,
    NoRating, Pick, Population, Ratings, RecommendError, Recommendations, Shelf, Stars, Taste,
    TrainError, Training, Unusable,
};
pub use movie_recommender_web as web;
pub use page::UserInterface;
pub use serving::Serving;
pub use viewers::{ConnectError, Viewer, ViewerSpec, Viewers};
