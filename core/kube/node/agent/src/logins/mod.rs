//! Logins for registries, from the places where a kubelet finds them.

pub(crate) mod docker_config;
mod provider_config;
mod provider_exec;
#[cfg(test)]
mod provider_tests;
mod providers;
pub(crate) mod pull_records;

pub use providers::CredentialProviders;
pub(crate) use providers::repository;
