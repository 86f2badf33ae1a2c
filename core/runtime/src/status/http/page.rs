//! The page, and the JSON that it shows. Queries choose among them, so it works under any path.
//!
//! Invariants: its files contain no data, and all else needs access. It runs only its own script, and no other page can embed it.

use super::service::{Reply, reply, text};
use crate::status::Monitor;
use crate::{Error, Result};
use bytes::Bytes;
use http::header::{
    AUTHORIZATION, CONTENT_SECURITY_POLICY, HOST, REFERRER_POLICY, WWW_AUTHENTICATE,
};
use http::request::Parts;
use http::uri::Authority;
use http::{HeaderValue, StatusCode};
use quorate_placement::overview::ItemFilter;
use quorate_seams::Monotonic;
use std::collections::BTreeMap;
use std::fmt;
use std::net::IpAddr;
use std::time::Duration;
use subtle::ConstantTimeEq;
use tokio::sync::Mutex;

const MIN_TOKEN_BYTES: usize = 16;
/// However many look at the page, the other instances are asked at most this often.
const STATUS_INTERVAL: Duration = Duration::from_millis(500);
const ITEMS_AT_ONCE: usize = 50;
const POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; img-src data:; \
                      connect-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'";

/// What the readers of a page have to send.
#[derive(Clone)]
pub(crate) struct Token(String);

/// Who gets data.
#[derive(Debug)]
pub(super) enum Access {
    Token(Token),
    /// Whoever has got past the application's layers.
    Authenticated,
    /// Whoever reaches a socket on loopback, and names it as such.
    Loopback,
}

#[derive(Debug)]
pub(super) struct Page {
    access: Access,
    /// The latest status, and until when it is used.
    status: Mutex<(Bytes, Monotonic)>,
    /// A list looks at all items of a placement, so one is made at a time.
    listing: Mutex<()>,
}

impl Token {
    pub(crate) fn new(text: &str) -> Self {
        Self(text.trim().to_owned())
    }

    pub(super) fn checked(self) -> Result<Self> {
        if self.0.len() < MIN_TOKEN_BYTES || !self.0.bytes().all(|byte| byte.is_ascii_graphic()) {
            let reason = format!(
                "must be {MIN_TOKEN_BYTES} or more visible ASCII characters: generate it with `openssl rand -hex 16`"
            );
            return Err(Error::setting("page_token", reason));
        }
        Ok(self)
    }

    fn is_in(&self, request: &Parts) -> bool {
        let header = request.headers.get(AUTHORIZATION).and_then(|value| value.to_str().ok());
        header.and_then(|value| value.split_once(' ')).is_some_and(|(scheme, shown)| {
            scheme.eq_ignore_ascii_case("bearer")
                && shown.as_bytes().ct_eq(self.0.as_bytes()).into()
        })
    }
}

impl fmt::Debug for Token {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Token(..)")
    }
}

impl Page {
    pub(super) fn new(access: Access) -> Self {
        Self { access, status: Mutex::default(), listing: Mutex::default() }
    }

    pub(super) async fn answer(&self, monitor: &Monitor, request: &Parts) -> Reply {
        let query = form_urlencoded::parse(request.uri.query().unwrap_or_default().as_bytes());
        let query: BTreeMap<String, String> = query.into_owned().collect();
        let asks = |name| query.contains_key(name);
        if asks("script") {
            return file("text/javascript; charset=utf-8", include_str!("static/page.js"));
        }
        if asks("style") {
            return file("text/css; charset=utf-8", include_str!("static/page.css"));
        }
        if !asks("status") && !asks("items") {
            return file("text/html; charset=utf-8", include_str!("static/page.html"));
        }
        if let Some(refusal) = self.refusal(request) {
            return refusal;
        }
        match query.get("items") {
            Some(placement) => self.items(monitor, placement, &query).await,
            None => reply(StatusCode::OK, "application/json", self.status(monitor).await),
        }
    }

    fn refusal(&self, request: &Parts) -> Option<Reply> {
        match &self.access {
            Access::Token(token) if !token.is_in(request) => {
                let mut refusal = text(
                    StatusCode::UNAUTHORIZED,
                    "send the page's token as `Authorization: Bearer`",
                );
                refusal.headers_mut().insert(WWW_AUTHENTICATE, HeaderValue::from_static("Bearer"));
                Some(refusal)
            }
            Access::Loopback if !names_loopback(request) => {
                let reason =
                    "without a `page_token`, the host must be localhost or a loopback address";
                Some(text(StatusCode::FORBIDDEN, reason))
            }
            _ => None,
        }
    }

    async fn status(&self, monitor: &Monitor) -> Bytes {
        let clock = monitor.subject().clock;
        let mut latest = self.status.lock().await;
        if latest.0.is_empty() || clock.now() >= latest.1 {
            let status = monitor.status().await;
            let json = serde_json::to_vec(&status).expect("all maps have strings as keys");
            *latest = (json.into(), clock.now() + STATUS_INTERVAL);
        }
        latest.0.clone()
    }

    async fn items(
        &self,
        monitor: &Monitor,
        placement: &str,
        query: &BTreeMap<String, String>,
    ) -> Reply {
        let Some(registration) = monitor.subject().instance.and_then(|it| it.registration()) else {
            return text(StatusCode::SERVICE_UNAVAILABLE, "the instance is not running");
        };
        let filter = ItemFilter {
            key: query.get("key").cloned().unwrap_or_default(),
            owner: query.get("owner").filter(|name| !name.is_empty()).cloned(),
            is_unsettled: query.contains_key("unsettled"),
            skip: query.get("skip").and_then(|skip| skip.parse().ok()).unwrap_or(0),
            limit: ITEMS_AT_ONCE,
        };
        let _turn = self.listing.lock().await;
        match registration.list_items(placement, filter).await {
            Ok(list) => {
                reply(StatusCode::OK, "application/json", serde_json::json!(list).to_string())
            }
            Err(error) => text(StatusCode::NOT_FOUND, &error.to_string()),
        }
    }
}

/// Any web site can make its own name resolve to loopback, and then read from there.
fn names_loopback(request: &Parts) -> bool {
    let host =
        request.headers.get(HOST).and_then(|value| Authority::try_from(value.as_bytes()).ok());
    host.is_some_and(|authority| {
        let host = authority.host().trim_matches(['[', ']']);
        host.eq_ignore_ascii_case("localhost")
            || host.parse().is_ok_and(|ip: IpAddr| ip.is_loopback())
    })
}

fn file(media_type: &'static str, content: &'static str) -> Reply {
    let mut reply = reply(StatusCode::OK, media_type, content);
    let headers = [(CONTENT_SECURITY_POLICY, POLICY), (REFERRER_POLICY, "no-referrer")];
    reply
        .headers_mut()
        .extend(headers.map(|(name, value)| (name, HeaderValue::from_static(value))));
    reply
}
