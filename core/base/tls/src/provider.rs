//! Chooses the crypto provider.
//!
//! Features apply to the whole program, and rustls picks its default provider by them: with `ring` beside its default
//! `aws-lc-rs`, the application's own `ClientConfig::builder()` panics. So only the application turns a provider on.

use rustls::Error;
use rustls::crypto::CryptoProvider;
use std::sync::Arc;

const NO_PROVIDER: &str = "no TLS provider: turn on the feature \"ring\" or \"aws-lc-rs\" of the Quorate crate in your \
    Cargo.toml, or call rustls::crypto::CryptoProvider::install_default before the start";

/// The crypto provider of every connection: the provider that the application has installed with
/// [`CryptoProvider::install_default`], or else rustls' own for the feature `aws-lc-rs` or `ring`.
///
/// # Errors
/// The application has neither installed a provider nor turned on one of the features.
pub fn provider() -> Result<Arc<CryptoProvider>, Error> {
    let chosen = CryptoProvider::get_default().cloned().or_else(|| from_features().map(Arc::new));
    chosen.ok_or_else(|| Error::General(NO_PROVIDER.to_owned()))
}

#[allow(deprecated, reason = "ring has no post-quantum key exchange, but the application chose it")]
fn from_features() -> Option<CryptoProvider> {
    cfg_select! {
        feature = "aws-lc-rs" => Some(rustls::crypto::aws_lc_rs::default_provider()),
        feature = "ring" => Some(rustls::crypto::ring::default_provider()),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The only unit test that installs a provider, which then applies to the whole process.
    #[test]
    fn an_installed_provider_wins_over_the_features() {
        let mut own = CryptoProvider::clone(&provider().unwrap());
        own.kx_groups.truncate(1);
        assert!(provider().unwrap().kx_groups.len() > 1);
        own.install_default().unwrap();
        assert_eq!(provider().unwrap().kx_groups.len(), 1);
    }
}
