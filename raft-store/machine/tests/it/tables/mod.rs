//! Tables, indexes, timers and migrations.

mod cascade;
mod failures;
mod jobs;
mod members;
mod model;
mod queries;
mod schema;
mod timers;
mod wrong_clock;
