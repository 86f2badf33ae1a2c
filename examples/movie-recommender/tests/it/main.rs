//! The services of the recommender, and its page in a browser.

#![allow(clippy::unwrap_used, clippy::print_stdout, reason = "tests")]

mod guest;
mod monitoring;
mod page;
mod services;
mod training;
mod world;

use quorate_test_support::chromium;
