//! What all TLS connections of Quorate share: the crypto provider, the configurations built on it, and the
//! [`Verifier`], which judges certificates as Go does.
//!
//! # Features
//!
//! - `ring`: TLS by rustls' provider for *ring*.
//! - `aws-lc-rs`: TLS by rustls' provider for AWS-LC. It wins over `ring`.

mod certificate;
mod cluster;
mod config;
mod constraints;
#[cfg(test)]
mod fuzz;
mod handshake;
mod names;
mod path;
mod pem;
mod policies;
mod provider;
mod revocation;
mod roots;
mod unsupported;
mod verifier;
#[doc(hidden)]
pub mod x509;

pub use cluster::PeerVerifiers;
pub use config::{HTTP1, HTTP2, client_builder, client_config, server_builder};
pub use handshake::AnyServer;
#[doc(hidden)]
pub use handshake::{client_schemes, supported_schemes, verify_handshake};
pub use names::is_valid_for_host;
pub use pem::{certificates_in_pem, certified_key};
pub use provider::provider;
pub use unsupported::Unsupported;
pub use verifier::Verifier;
