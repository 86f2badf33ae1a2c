//! The API over real sockets: with a plain HTTP client, and with the real kubectl.

#![allow(clippy::unwrap_used, clippy::print_stdout, reason = "tests")]

// The derives refer to that crate by its path in the façade.
extern crate self as quorate;
use quorate_resources as resources;

mod aborted_responses;
mod access;
mod aggregation;
mod allocations;
mod approval;
mod captured_logs;
mod client;
mod compatibility;
mod conventions;
mod corpus;
mod definitions;
mod extension;
mod flow_control;
mod gate;
mod health;
mod indexes;
mod kubectl;
mod leader;
mod lists;
mod mutating_policies;
mod nesting;
mod node_restriction;
mod oidc;
mod overload;
mod policies;
mod proxy;
mod rate_limit;
mod refused;
mod repeated_writes;
mod scope;
mod script;
mod stop;
mod streams;
mod surface;
mod tls;
mod upgrades;
mod versions;
mod watches;
mod webhooks;
mod work;
mod world;
mod yaml;
