//! Pod networks on machines with firewalls and with several interfaces. Each machine is a network namespace, so this
//! machine's network is not touched.

mod firewalls;
mod interfaces;
mod world;
