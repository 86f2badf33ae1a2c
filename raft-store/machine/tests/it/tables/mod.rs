//! Tables, indexes, timers and migrations.

mod failures;
mod jobs;
mod members;
mod model;
mod queries;
mod schema;
mod timers;
