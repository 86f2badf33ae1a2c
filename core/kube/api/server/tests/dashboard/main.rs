//! The dashboard: its logic in Node.js, and the page in a headless Chromium with a real server.

#![allow(clippy::unwrap_used, clippy::print_stdout, reason = "tests")]

#[path = "../it/world/base.rs"]
mod base;
mod cluster;
mod logic;
mod many;
mod page;
mod session;
mod sockets;
mod spike;

use quorate_test_support::chromium;
