//! How clients reach the API: with a kubeconfig, or in the same process without a network.

#[cfg(feature = "kube")]
mod in_process;
pub(crate) mod kubeconfig;
mod service;
