//! The keys of an OpenID provider, found by its discovery document.
//!
//! Invariants: no number of tokens causes more than one download in [`MIN_AGE`]; while the provider is down, the known
//! keys stay valid, and at most one request with such a key waits for it.

use super::OidcOptions;
use crate::BoxError;
use crate::outbound::{gate, trust};
use bytes::Bytes;
use http_body_util::{BodyExt, Empty, Limited};
use hyper::header::{ACCEPT, HOST, USER_AGENT};
use hyper::{Request, Uri};
use quorate_auth::jwt::{Algorithm, Jwt};
use quorate_http::Connection;
use quorate_seams::sync::RwLock;
use quorate_seams::{Monotonic, SharedClock, timeout};
use quorate_types::ContextError;
use rustls::ClientConfig;
use serde_json::Value;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Mutex;

/// The age from which keys are downloaded again: for a token that none of them verifies, and in any case.
const MIN_AGE: Duration = Duration::from_secs(5);
const MAX_AGE: Duration = Duration::from_secs(600);
const TIMEOUT: Duration = Duration::from_secs(5);
const MAX_DOCUMENT_BYTES: usize = 1 << 20;

#[derive(Debug)]
pub(super) struct KeySet {
    issuer: String,
    methods: Vec<Algorithm>,
    tls: Arc<ClientConfig>,
    clock: SharedClock,
    keys: RwLock<Vec<Jwt>>,
    /// The time of the last attempt. Locked during a download.
    fetched: Mutex<Option<Monotonic>>,
}

impl KeySet {
    pub(super) fn new(
        options: &OidcOptions,
        methods: Vec<Algorithm>,
        clock: SharedClock,
    ) -> Result<Self, ContextError> {
        https(&options.issuer_url)?;
        let tls = trust::config(&options.ca).map_err(|why| {
            ContextError::new(why.message().replace("caBundle", "the CA file")).with_source(why)
        })?;
        let (issuer, keys, fetched) =
            (options.issuer_url.clone(), RwLock::default(), Mutex::default());
        Ok(Self { issuer, methods, tls, clock, keys, fetched })
    }

    /// The claims of a current token that the provider has signed.
    pub(super) async fn verify(&self, token: &str) -> Option<Value> {
        let verified = || {
            let now = self.clock.wall();
            self.keys.read().iter().find_map(|key| key.verify_claims(token, now)).map(Value::Object)
        };
        if let Ok(mut fetched) = self.fetched.try_lock() {
            self.refresh(&mut fetched, MAX_AGE).await;
        }
        if let Some(claims) = verified() {
            return Some(claims);
        }
        self.refresh(&mut *self.fetched.lock().await, MIN_AGE).await;
        verified()
    }

    async fn refresh(&self, fetched: &mut Option<Monotonic>, age: Duration) {
        if fetched.is_some_and(|at| self.clock.now() < at + age) {
            return;
        }
        // The request may be cancelled.
        *fetched = Some(self.clock.now());
        let downloaded = timeout(&*self.clock, TIMEOUT, self.download()).await;
        *fetched = Some(self.clock.now());
        match downloaded.unwrap_or_else(|| Err("it does not answer".into())) {
            Ok(keys) => *self.keys.write() = keys,
            Err(error) => {
                tracing::warn!(issuer = self.issuer, %error, "cannot get the keys of the OIDC provider");
            }
        }
    }

    async fn download(&self) -> Result<Vec<Jwt>, BoxError> {
        let url = format!("{}/.well-known/openid-configuration", self.issuer.trim_end_matches('/'));
        let provider = self.get(&url).await?;
        if provider["issuer"] != self.issuer {
            return Err(format!("it calls itself {}", provider["issuer"]).into());
        }
        let set = self.get(provider["jwks_uri"].as_str().ok_or("it has no jwks_uri")?).await?;
        let keys = set["keys"].as_array().ok_or("its jwks_uri has no keys")?.iter();
        Ok(keys
            .flat_map(|key| self.methods.iter().filter_map(|it| Jwt::of_jwk(*it, key)))
            .collect())
    }

    async fn get(&self, text: &str) -> Result<Value, BoxError> {
        let url = https(text)?;
        let host = url.host().unwrap_or_default().trim_matches(['[', ']']);
        let (stream, _) = gate::to_url(host, url.port_u16().unwrap_or(443)).await?.into_parts();
        let mut connection = Connection::open(stream, Some((self.tls.clone(), host))).await?;
        let request = Request::get(url.path_and_query().map_or("/", |it| it.as_str()))
            .header(HOST, url.authority().map_or(host, |it| it.as_str()))
            .header(ACCEPT, "application/json")
            .header(USER_AGENT, "quorate")
            .body(Empty::<Bytes>::new())?;
        let response = connection.send(request).await?;
        if !response.status().is_success() {
            return Err(format!("{text} has the status {}", response.status()).into());
        }
        let body = Limited::new(response.into_body(), MAX_DOCUMENT_BYTES).collect().await?;
        Ok(serde_json::from_slice(&body.to_bytes())?)
    }
}

fn https(text: &str) -> Result<Uri, ContextError> {
    let url = text.parse::<Uri>().ok().filter(|url| url.scheme_str() == Some("https"));
    url.ok_or_else(|| format!("{text:?} is no URL that begins with https://").into())
}
