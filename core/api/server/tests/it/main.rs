//! The API over real sockets: with a plain HTTP client, and with the real kubectl.

#![allow(clippy::unwrap_used, clippy::print_stdout, reason = "tests")]

mod access;
mod approval;
mod broken;
mod brought;
mod client;
mod corpus;
mod definitions;
mod heard;
mod kubectl;
mod leader;
mod lists;
mod node_restriction;
mod proxy;
mod rate_limit;
mod refused;
mod script;
mod stop;
mod streams;
mod surface;
mod tls;
mod unread;
mod watches;
mod webhooks;
mod world;
