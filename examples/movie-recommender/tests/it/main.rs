//! The services of the recommender, and its page in a browser.

#![allow(clippy::unwrap_used, reason = "tests")]

mod guest;
mod monitoring;
mod page;
mod services;
mod training;
mod world;
