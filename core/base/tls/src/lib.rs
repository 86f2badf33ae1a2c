//! What all TLS connections of Quorate share: the crypto provider, the configurations built on it, the
//! certificate authorities that this machine trusts, and the common parts of certificate verifiers.

mod chain;
mod config;
mod leaf;
mod pem;
mod roots;
mod unsupported;
mod verifier;
#[doc(hidden)]
pub mod x509;

#[doc(hidden)]
pub use chain::{client_schemes, verify_handshake};
pub use chain::{client_verifier, server_verifier};
pub use config::{HTTP1, HTTP2, client_builder, client_config, server_builder};
pub use pem::{certificates_in_pem, certified_key};
pub use roots::{roots_in, roots_in_pem, system_roots};
pub use unsupported::Unsupported;
pub use verifier::{AnyServer, ca_verifier};

use rustls::crypto::{CryptoProvider, ring};
use std::sync::Arc;

/// The crypto provider of every connection: the one that the application has installed with
/// [`CryptoProvider::install_default`], for example for a post-quantum key exchange. Otherwise *ring*, which builds
/// fast.
#[must_use]
pub fn provider() -> Arc<CryptoProvider> {
    CryptoProvider::get_default().cloned().unwrap_or_else(|| Arc::new(with_ring()))
}

fn with_ring() -> CryptoProvider {
    use ring::kx_group::{SECP256R1, SECP384R1, X25519};
    #[allow(
        deprecated,
        reason = "from 0.23.48 on rustls recommends others, which take minutes to build"
    )]
    let provider = ring::default_provider();
    // Clients offer the first group first, so it is the fastest. The default order of rustls 0.23.48 and later starts
    // with the slowest.
    CryptoProvider { kx_groups: vec![X25519, SECP256R1, SECP384R1], ..provider }
}

#[cfg(test)]
mod tests {
    use super::*;
    use rustls::NamedGroup;

    /// The only unit test that uses a provider: an installed provider applies to the whole process.
    #[test]
    fn the_application_chooses_the_cryptography() {
        let groups = |provider: &CryptoProvider| -> Vec<NamedGroup> {
            provider.kx_groups.iter().map(|group| group.name()).collect()
        };
        assert_eq!(groups(&provider())[0], NamedGroup::X25519);
        let own = CryptoProvider { kx_groups: vec![ring::kx_group::SECP256R1], ..with_ring() };
        own.install_default().unwrap();
        assert_eq!(groups(&provider()), [NamedGroup::secp256r1]);
    }
}
