//! Tables, indexes, timers and migrations.

mod jobs;
mod members;
mod model;
mod queries;
mod schema;
mod timers;
