//! Pod networks on machines with firewalls and with several interfaces. Each machine is a network namespace, so this
//! machine's network is not touched.

#![allow(clippy::unwrap_used, reason = "a test that cannot go on has failed")]

mod exposure;
mod firewalls;
mod interfaces;
mod ipv6;
mod raw_sockets;
mod routes;
mod sources;
mod world;
