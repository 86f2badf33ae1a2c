//! The agent over an in-memory control plane and a scripted executor.

#![allow(clippy::unwrap_used, reason = "a test that cannot go on has failed")]

mod admission;
mod adoption;
mod deletion;
mod devices;
mod drivers;
mod eviction;
mod failover;
mod faulty_control_plane;
mod hooks;
mod image_volumes;
mod lifecycle;
mod logs;
mod node;
mod port_forward;
mod probes;
mod process;
mod pull_secrets;
mod resize;
mod set_aside;
mod static_pods;
mod untrusted;
mod usage;
mod volumes;
mod world;
