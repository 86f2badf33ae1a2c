//! The options of login by OpenID Connect, with the names that they have in Kubernetes.

use clap::Args;
use quorate::server::access::OidcOptions;
use quorate::types::{ContextError, ErrorContext};
use std::path::PathBuf;

#[derive(Debug, PartialEq, Eq, Args)]
pub(super) struct Oidc {
    /// Provider whose ID tokens are accepted.
    #[arg(long, value_name = "URL", requires = "oidc_client_id")]
    oidc_issuer_url: Option<String>,
    /// Audience that the tokens must have.
    #[arg(long, value_name = "ID", requires = "oidc_issuer_url")]
    oidc_client_id: Option<String>,
    /// CA certificate of the provider (default: those of the machine).
    #[arg(long, value_name = "FILE", requires = "oidc_issuer_url")]
    oidc_ca_file: Option<PathBuf>,
    /// Claim with the user's name.
    #[arg(long, value_name = "CLAIM", default_value = "sub")]
    oidc_username_claim: String,
    /// Put before that name; - for nothing (default: the provider's URL and #, unless the claim is email).
    #[arg(long, value_name = "PREFIX")]
    oidc_username_prefix: Option<String>,
    /// Claim with the user's groups.
    #[arg(long, value_name = "CLAIM")]
    oidc_groups_claim: Option<String>,
    /// Put before each group.
    #[arg(long, value_name = "PREFIX")]
    oidc_groups_prefix: Option<String>,
    /// Claim that the tokens must have; may be repeated.
    #[arg(long, value_name = "CLAIM=VALUE", value_parser = claim)]
    oidc_required_claim: Vec<(String, String)>,
    /// Accepted signing methods, separated by commas.
    #[arg(long, value_name = "NAMES", value_delimiter = ',', default_value = "RS256")]
    #[arg(value_parser = super::values::item::<String>)]
    oidc_signing_algs: Vec<String>,
}

impl Oidc {
    pub(super) fn options(&self) -> Result<Option<OidcOptions>, ContextError> {
        let Some((issuer, client)) =
            self.oidc_issuer_url.as_ref().zip(self.oidc_client_id.as_ref())
        else {
            return Ok(None);
        };
        let mut options = OidcOptions::new(issuer, client);
        if let Some(file) = &self.oidc_ca_file {
            let read = std::fs::read(file).map_err(ContextError::wrap);
            let read =
                read.and_then(|it| if it.is_empty() { Err("it is empty".into()) } else { Ok(it) });
            options.ca = read.context(format!("--oidc-ca-file {}", file.display()))?;
        }
        options.username_claim.clone_from(&self.oidc_username_claim);
        options.username_prefix = self.oidc_username_prefix.clone().unwrap_or_default();
        options.groups_claim = self.oidc_groups_claim.clone().unwrap_or_default();
        options.groups_prefix = self.oidc_groups_prefix.clone().unwrap_or_default();
        options.required_claims.extend(self.oidc_required_claim.iter().cloned());
        options.signing_algs.clone_from(&self.oidc_signing_algs);
        Ok(Some(options))
    }
}

fn claim(text: &str) -> Result<(String, String), &'static str> {
    let (name, value) = text.split_once('=').ok_or("expected CLAIM=VALUE")?;
    Ok((name.trim().to_owned(), value.trim().to_owned()))
}
