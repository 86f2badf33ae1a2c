//! The scheduler as its users see it: the behaviour that Kubernetes documents for each plugin, and
//! whole runs over a store.

#![allow(clippy::unwrap_used, reason = "helpers of tests fail as tests do")]

mod bad_input;
mod default_preemption;
mod gangs;
mod image_locality;
mod inter_pod_affinity;
mod invariants;
mod manifest;
mod metrics;
mod node_affinity;
mod node_ports;
mod node_resources_fit;
mod permits;
mod plan;
mod plugins;
mod pod_topology_spread;
mod scheduling_gates;
mod taint_toleration;
mod teams;
mod volume_binding;
mod world;
mod writes;
