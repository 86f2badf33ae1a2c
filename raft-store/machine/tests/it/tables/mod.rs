//! Tables, indexes, timers and migrations.

mod cascade;
mod changed_keys;
mod decodings;
mod failures;
mod index_functions;
mod jobs;
mod members;
mod model;
mod queries;
mod releases;
mod schema;
mod timers;
mod unknown_fields;
mod wrong_clock;
