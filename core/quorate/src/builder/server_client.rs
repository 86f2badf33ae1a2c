//! The requests with which servers ask each other for their incarnations.

use quorate_api_client::{Call, CertificateFault, Channel, ClientOptions, Fingerprint, Trust};
use quorate_embedded::{ServerClient, Unanswered};
use quorate_macros::async_impl;
use quorate_seams::SharedClock;
use serde_json::Value;
use std::time::Duration;

/// From the established connection on. Shorter than a restore waits, so that it learns of a server that hangs.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(5);

/// Opens a connection for each request: they are rare.
#[derive(Debug)]
pub(super) struct HttpServerClient(pub(super) SharedClock);

#[async_impl]
impl ServerClient for HttpServerClient {
    async fn send(&self, url: &str, authority: &str, request: &Value) -> Result<Value, Unanswered> {
        let trust = Trust::Certificate(authority.parse().or(Err(Unanswered::Untrusted))?);
        let channel = ClientOptions::new([url])
            .and_then(|options| Channel::new(options.trust(trust), self.0.clone()));
        let call = Call::post("/maintenance/join", request.to_string()).timeout(RESPONSE_TIMEOUT);
        let channel = channel.or(Err(Unanswered::Unreachable))?;
        match channel.ask(&call).await {
            Ok((status, body)) if status.is_success() => {
                serde_json::from_slice(&body).or(Err(Unanswered::Refused))
            }
            Ok(_) => Err(Unanswered::Refused),
            Err(_) if channel.certificate_fault() == Some(CertificateFault::UnknownIssuer) => {
                Err(Unanswered::Untrusted)
            }
            Err(lost) if lost.sent => Err(Unanswered::Silent),
            Err(_) => Err(Unanswered::Unreachable),
        }
    }

    fn digest(&self, secret: &str) -> String {
        Fingerprint::of(secret.as_bytes()).to_string()
    }
}
