//! Checks an aggregated server, fetches what it says about itself, and keeps the condition `Available` of its APIService.
//!
//! Each API server does so for itself, and forwards requests by its own findings.

use super::backend::{Backend, Documents};
use super::{discovery, openapi};
use crate::outbound::service::ServiceError;
use hyper::Method;
use quorate_kinds::APIService;
use quorate_resources::{Error, Kind, Object, Objects, timestamp};
use quorate_seams::timeout;
use quorate_types::ContextError;
use serde_json::{Value, json};
use std::io;
use std::sync::Arc;
use std::time::Duration;

/// The time between checks of an available server, unless a request to it fails.
const INTERVAL: Duration = Duration::from_secs(10);
/// The shortest time between checks. It doubles with each failure, up to [`MAX_RETRY_DELAY`].
const MIN_DELAY: Duration = Duration::from_millis(250);
const MAX_RETRY_DELAY: Duration = Duration::from_secs(4);
/// The OpenAPI documents are fetched again after this many checks.
const OPENAPI_CHECKS: u32 = 6;
/// The time limit for writing the condition.
const WRITE_TIMEOUT: Duration = Duration::from_secs(5);

/// The condition `Available`.
#[derive(Debug)]
pub(super) struct Availability {
    pub(super) is_available: bool,
    pub(super) reason: &'static str,
    pub(super) message: String,
}

impl Availability {
    /// Writes it, unless the APIService has it already. Other conditions are kept.
    pub(super) async fn write(&self, objects: &Objects, mut service: Object) -> Result<(), Error> {
        let status = if self.is_available { "True" } else { "False" };
        let conditions = service.pointer("/status/conditions").and_then(Value::as_array);
        let (own, others): (Vec<Value>, Vec<Value>) =
            conditions.into_iter().flatten().cloned().partition(|one| one["type"] == "Available");
        let same = own.iter().find(|one| one["status"] == status);
        if same.is_some_and(|one| one["reason"] == self.reason && one["message"] == self.message) {
            return Ok(());
        }
        let now = || json!(timestamp::format(objects.seams().clock.wall()));
        let since = same.map_or_else(now, |one| one["lastTransitionTime"].clone());
        let own = json!({
            "type": "Available", "status": status, "lastTransitionTime": since,
            "reason": self.reason, "message": self.message,
        });
        let conditions: Vec<Value> = [own].into_iter().chain(others).collect();
        service.body.insert("status".to_owned(), json!({ "conditions": conditions }));
        objects.update_status(service).await.map(drop)
    }

    /// The condition after a failed check; `None` if it was the store that failed.
    fn after(error: &io::Error, path: &str) -> Option<Self> {
        let cause = error.get_ref();
        if matches!(cause, Some(cause) if cause.is::<Error>()) {
            return None;
        }
        let (reason, message) = match cause.and_then(|cause| cause.downcast_ref()) {
            Some(ServiceError::NotFound(_)) => ("ServiceNotFound", error.to_string()),
            Some(ServiceError::NoPort { .. }) => ("ServicePortError", error.to_string()),
            Some(ServiceError::NoEndpoints(_)) => ("MissingEndpoints", error.to_string()),
            None => (
                "FailedDiscoveryCheck",
                format!("failing or missing response from {path}: {error}"),
            ),
        };
        Some(Self { is_available: false, reason, message })
    }
}

impl Backend {
    /// Checks the server again and again.
    pub(super) async fn monitor(&self) {
        let (mut delay, mut passed) = (MIN_DELAY, 0_u32);
        loop {
            if !self.check().await {
                self.clock().sleep(delay).await;
                (delay, passed) = ((2 * delay).min(MAX_RETRY_DELAY), 0);
                continue;
            }
            self.cleanup.notify_one();
            if passed == 0 {
                self.fetch_openapi().await;
            }
            (delay, passed) = (MIN_DELAY, (passed + 1) % OPENAPI_CHECKS);
            self.clock().sleep(MIN_DELAY).await;
            timeout(self.clock(), INTERVAL, self.failed.notified()).await;
        }
    }

    /// Returns whether the server is available.
    async fn check(&self) -> bool {
        let (root, before) = (self.root(), self.documents().ok());
        let mut answer = self.fetch(Method::GET, &root).await;
        if answer.is_err() && before.is_some() {
            // One endpoint may just have stopped. This attempt may reach another.
            answer = self.fetch(Method::GET, &root).await;
        }
        match answer.and_then(|body| discovery::read(&body).map_err(io::Error::other)) {
            Ok(resources) => {
                // Whoever gets an answer from the server also finds the condition.
                let message = "all checks passed".to_owned();
                self.report(&Availability { is_available: true, reason: "Passed", message }).await;
                let before = before.as_deref().cloned().unwrap_or_default();
                *self.state.write() = Ok(Arc::new(Documents { resources, ..before }));
                true
            }
            Err(error) => {
                if let Some(found) = Availability::after(&error, &root) {
                    *self.state.write() = Err(ContextError::new(&found.message).with_source(error));
                    self.report(&found).await;
                }
                false
            }
        }
    }

    /// Writes the condition. If that fails, the next check does it.
    async fn report(&self, found: &Availability) {
        let written = async {
            let service = self.objects.get(&APIService::group_kind(), &self.key()).await?;
            match service.body.get("spec") == Some(&self.spec) {
                true => found.write(&self.objects, service).await,
                false => Ok(()),
            }
        };
        if let Some(Err(error)) = timeout(self.clock(), WRITE_TIMEOUT, written).await {
            tracing::debug!(%error, name = %self.key(), "cannot write the status of an APIService");
        }
    }

    /// Fetches both versions. A server need not have them, and invalid ones are left out.
    async fn fetch_openapi(&self) {
        let path = format!("/openapi/v3{}", self.root());
        let (v2, v3) =
            tokio::join!(self.fetch(Method::GET, "/openapi/v2"), self.fetch(Method::GET, &path));
        let Ok(before) = self.documents() else { return };
        let mut next = Documents::clone(&before);
        if let Ok(bytes) = v2 {
            let read = openapi::read_v2(&bytes, &self.group, &self.root());
            // The merged document is made anew only for another allocation.
            if read.as_ref() != next.v2.as_deref() {
                next.v2 = read.map(Arc::new);
            }
        }
        if let Ok(bytes) = v3 {
            next.v3 = openapi::read_v3(bytes);
        }
        *self.state.write() = Ok(Arc::new(next));
    }
}
