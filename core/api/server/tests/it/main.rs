//! The API over real sockets: with a plain HTTP client, and with the real kubectl.

#![allow(clippy::unwrap_used, clippy::print_stdout, reason = "tests")]

mod aborted_responses;
mod access;
mod approval;
mod captured_logs;
mod client;
mod compatibility;
mod corpus;
mod definitions;
mod flow_control;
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
mod watches;
mod webhooks;
mod world;
