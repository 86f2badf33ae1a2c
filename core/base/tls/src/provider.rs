//! Chooses the crypto provider, and has the one for programs that choose none.
//!
//! Features apply to the whole program, and rustls picks its default provider by them: with `ring` beside its default
//! `aws-lc-rs`, the application's own `ClientConfig::builder()` panics. So only the application turns one on. The fallback
//! connects rustls to the algorithms of *ring* without a feature. The crate `rustls-ring` replaces it once that is stable.

mod hashes;
mod key_exchange;
mod records;
mod signatures;
mod suites;

use ring::rand::{SecureRandom as _, SystemRandom};
use rustls::crypto::{CryptoProvider, GetRandomFailed, SecureRandom};
use std::sync::Arc;

/// The crypto provider of every connection: the one that the application has installed with
/// [`CryptoProvider::install_default`]. Otherwise it is rustls' own for the feature `aws-lc-rs` or `ring`, and
/// without either one of Quorate's on the algorithms of *ring*.
#[must_use]
pub fn provider() -> Arc<CryptoProvider> {
    CryptoProvider::get_default().cloned().unwrap_or_else(|| Arc::new(from_features()))
}

#[allow(deprecated, reason = "ring has no post-quantum key exchange, but the application chose it")]
pub(crate) fn from_features() -> CryptoProvider {
    cfg_select! {
        feature = "aws-lc-rs" => rustls::crypto::aws_lc_rs::default_provider(),
        feature = "ring" => rustls::crypto::ring::default_provider(),
        _ => fallback_provider(),
    }
}

/// The provider of programs that name none.
#[must_use]
pub fn fallback_provider() -> CryptoProvider {
    CryptoProvider {
        cipher_suites: suites::ALL.to_vec(),
        kx_groups: key_exchange::GROUPS.to_vec(),
        signature_verification_algorithms: signatures::VERIFICATION,
        secure_random: &Random,
        key_provider: &signatures::Keys,
    }
}

#[derive(Debug)]
struct Random;

impl SecureRandom for Random {
    fn fill(&self, buffer: &mut [u8]) -> Result<(), GetRandomFailed> {
        SystemRandom::new().fill(buffer).map_err(|_| GetRandomFailed)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use rustls::NamedGroup;

    /// The only unit test that installs one: an installed provider applies to the whole process.
    #[test]
    fn the_application_chooses_the_cryptography() {
        let random = |provider: &CryptoProvider| format!("{:?}", provider.secure_random);
        let is_named = cfg!(any(feature = "aws-lc-rs", feature = "ring"));
        assert_eq!(random(&provider()) != random(&fallback_provider()), is_named);
        assert_ne!(provider().kx_groups[0].name(), NamedGroup::secp256r1);
        let own =
            CryptoProvider { kx_groups: vec![key_exchange::GROUPS[1]], ..fallback_provider() };
        own.install_default().unwrap();
        assert_eq!(provider().kx_groups[0].name(), NamedGroup::secp256r1);
    }
}
