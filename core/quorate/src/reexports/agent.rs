//! The node agent, which runs the pods of a node as a kubelet does: its settings, and the traits for volume drivers, device
//! plugins and network backends.

#[doc(hidden)]
pub use quorate_agent::init;
#[doc(inline)]
pub use quorate_agent::{
    Agent, AgentOptions, AgentStatus, Capacity, ControlPlane, CredentialProviders, Error,
    LeaseState, LogOptions, MemoryPressure, NodePage, NodeResources, PodAddresses, Ports,
    RestartBackOff, StatusChange, StopMode, backend, check_unmounted, csi, devices, stop_pods,
    uninstall,
};
