//! The proxy between real sockets. The tests run the pods, and write the EndpointSlices themselves.

#![allow(clippy::unwrap_used, clippy::print_stdout, reason = "tests")]

mod annotations;
mod backends;
mod changes;
mod client;
mod pod;
mod protocols;
mod routes;
mod streams;
mod teams;
mod world;
