//! Tables, indexes, timers and migrations.

mod cascade;
mod decodings;
mod failures;
mod jobs;
mod members;
mod model;
mod queries;
mod schema;
mod timers;
mod wrong_clock;
