//! The API request behind a write, for admission plugins that call webhooks.

use super::Converter;
use quorate_seams::sync::Mutex;
use serde_json::Value;
use std::any::Any;
use std::fmt;
use std::sync::Arc;

/// The most warnings of one request.
const MAX_WARNINGS: usize = 500;

/// A request that writes objects.
#[derive(Clone, Default)]
#[non_exhaustive]
pub struct Request {
    /// The user, as Kubernetes' `UserInfo`; null for the control plane itself.
    pub user: Value,
    /// The subresource that is written; empty for the object itself.
    pub subresource: String,
    /// Whether this is a dry run, which stores nothing.
    pub dry_run: bool,
    /// The `apiVersion` in which the object was sent; empty for the one in which its kind is stored.
    pub api_version: String,
    /// Calls conversion webhooks for it.
    #[doc(hidden)]
    pub converter: Option<Arc<dyn Converter>>,
    warnings: Arc<Mutex<Vec<String>>>,
    extension: Option<Arc<dyn Any + Send + Sync>>,
}

impl Request {
    /// A request of a user for an object itself.
    #[must_use]
    pub fn of(user: Value) -> Self {
        Self { user, ..Self::default() }
    }

    /// With a value that the server passes to its own admission plugins.
    #[must_use]
    pub fn with_extension(self, value: Arc<dyn Any + Send + Sync>) -> Self {
        Self { extension: Some(value), ..self }
    }

    /// The value from [`Request::with_extension`], if it has this type.
    #[must_use]
    pub fn extension<T: Any>(&self) -> Option<&T> {
        self.extension.as_ref()?.downcast_ref()
    }

    /// Adds a warning to the response, unless it has the same one already, or more than it can show.
    pub fn warn(&self, text: String) {
        let mut warnings = self.warnings.lock();
        if warnings.len() < MAX_WARNINGS && !warnings.contains(&text) {
            warnings.push(text);
        }
    }

    /// The warnings for the response.
    #[must_use]
    pub fn warnings(&self) -> Vec<String> {
        self.warnings.lock().clone()
    }
}

impl fmt::Debug for Request {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { user, subresource, dry_run, .. } = self;
        write!(f, "Request({user} {subresource:?} dry_run={dry_run})")
    }
}
