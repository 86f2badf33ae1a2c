//! The request with which a server asks another one to admit it.

use crate::admin::Request;
use crate::admin::client::refusal;
use crate::admin::error::{Error, Result};
use quorate_api_client::{CertificateFault, Channel, ClientOptions, JoinToken};
use quorate_seams::SharedClock;
use serde_json::Value;
use std::time::Duration;

/// How long the request is repeated while no server answers, or none has a leader.
const JOIN_TIMEOUT: Duration = Duration::from_secs(60);
const RETRY_INTERVAL: Duration = Duration::from_millis(250);

/// Servers of a cluster, and a token that they accept.
#[derive(Clone, Debug)]
pub struct JoinTarget {
    channel: Channel,
    token: JoinToken,
    clock: SharedClock,
}

impl JoinTarget {
    /// The servers at these URLs.
    pub fn new(urls: &[String], token: JoinToken, clock: SharedClock) -> Result<Self> {
        if let Some(plain) = urls.iter().find(|url| !url.trim().starts_with("https://")) {
            return Err(Error::other(format!("{plain:?} must be a URL that starts with https://")));
        }
        let options = ClientOptions::new(urls).map_err(Error::other)?.trust(token.trust());
        let channel = Channel::new(options, clock.clone()).map_err(Error::other)?;
        Ok(Self { channel, token, clock })
    }

    /// The token.
    #[must_use]
    pub fn token(&self) -> &JoinToken {
        &self.token
    }

    /// Sends a request for [`Request::Join`], which must be safe to repeat, and returns the answer.
    pub async fn send(&self, request: &Value) -> Result<Value> {
        let (call, give_up) = (Request::Join(request).call(), self.clock.now() + JOIN_TIMEOUT);
        let mut is_logged = false;
        loop {
            let failure = match self.channel.ask(&call).await {
                Ok((status, body)) => match status.as_u16() {
                    200 => return serde_json::from_slice(&body).map_err(Error::other),
                    429 | 500.. => refusal(&body),
                    401 | 403 | 404 => {
                        return Err(Error::other(
                            "that server admits no servers. If it runs a release before 0.5, upgrade the cluster first: stop all servers, or go through 0.5",
                        ));
                    }
                    _ => return Err(refusal(&body)),
                },
                Err(lost) => match self.channel.certificate_fault() {
                    Some(CertificateFault::UnknownIssuer) => {
                        return Err(Error::other(format!(
                            "{} is not a server of the cluster that made the token",
                            lost.server
                        )));
                    }
                    Some(CertificateFault::WrongName) => {
                        return Err(Error::other(format!(
                            "{lost}. Start that server with `--host` and this name or address"
                        )));
                    }
                    Some(_) => return Err(Error::other(lost)),
                    None => Error::other(format!(
                        "{lost}. If that server has several network cards, start it with `--advertise` and its address in \
                         the network of this machine, and join there"
                    )),
                },
            };
            if self.clock.now() >= give_up {
                return Err(failure);
            }
            if !std::mem::replace(&mut is_logged, true) {
                tracing::warn!(error = %failure, "cannot join yet, retrying for {JOIN_TIMEOUT:?}");
            }
            self.clock.sleep(RETRY_INTERVAL).await;
        }
    }
}
