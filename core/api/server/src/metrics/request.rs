//! The labels of a request.

use crate::access::{Action, Target};
use crate::protocol::request::Head;

/// The labels of request metrics.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Labels {
    pub(super) verb: &'static str,
    pub(super) group: String,
    pub(super) version: String,
    pub(super) resource: String,
    pub(super) subresource: String,
    pub(super) scope: &'static str,
    pub(super) dry_run: bool,
}

impl Labels {
    /// Whether the client decides how long the request takes.
    pub(crate) fn is_long_running(&self) -> bool {
        let parts = ["log", "exec", "attach", "portforward", "proxy"];
        self.verb == "WATCH" || parts.contains(&self.subresource.as_str())
    }

    /// Whether it is about stored objects.
    pub(crate) fn is_about_objects(&self) -> bool {
        !self.resource.is_empty()
    }

    pub(crate) fn is_reading(&self) -> bool {
        matches!(self.verb, "GET" | "LIST")
    }
}

/// The labels of an authorized request. Resources that are not served are not named, because clients could
/// choose any text.
pub(crate) fn labels(head: &Head, action: &Action, served: bool) -> Labels {
    let verb = match action.verb.as_str() {
        "get" => "GET",
        "list" => "LIST",
        "watch" => "WATCH",
        "create" | "post" => "POST",
        "update" | "put" => "PUT",
        "patch" if head.media_type == "application/apply-patch+yaml" => "APPLY",
        "patch" => "PATCH",
        "delete" => "DELETE",
        "deletecollection" => "DELETECOLLECTION",
        _ => "OTHER",
    };
    let dry_run = head.dry_run().unwrap_or(false);
    let Target::Resource(target) = &action.target else {
        return Labels { verb, dry_run, ..Labels::default() };
    };
    if !served {
        return Labels { verb, dry_run, ..Labels::default() };
    }
    let scope = match (target.name.as_str(), target.namespace.as_str()) {
        ("", "") => "cluster",
        ("", _) => "namespace",
        _ => "resource",
    };
    Labels {
        verb,
        group: target.group.clone(),
        version: target.version.clone(),
        resource: target.resource.clone(),
        subresource: target.subresource.clone(),
        scope,
        dry_run,
    }
}
