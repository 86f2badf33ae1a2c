//! The services of the recommender, and its page in a browser.

#![allow(clippy::unwrap_used, clippy::print_stdout, reason = "tests")]

#[path = "../../../../core/api/server/tests/dashboard/chromium.rs"]
mod chromium;
mod guest;
mod monitoring;
mod page;
mod services;
mod training;
mod world;
