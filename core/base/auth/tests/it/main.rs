//! Compares users, roles and permissions with a model that checks every single key.

#![allow(clippy::unwrap_used, reason = "a test that cannot go on fails")]

mod model;
mod rules;
