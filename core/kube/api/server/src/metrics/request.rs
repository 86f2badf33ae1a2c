//! The labels of a request.

use crate::access::{Action, Target};
use crate::protocol::request::{Head, Route};
use std::borrow::Cow;

/// The labels of request metrics.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Labels<'a> {
    pub(super) verb: &'static str,
    pub(super) group: Cow<'a, str>,
    pub(super) version: Cow<'a, str>,
    pub(super) resource: Cow<'a, str>,
    pub(super) subresource: Cow<'a, str>,
    pub(super) scope: &'static str,
    pub(super) dry_run: bool,
    /// Whether the resource is that of a CustomResourceDefinition.
    pub(crate) is_custom: bool,
}

impl Labels<'_> {
    pub(super) fn into_owned(self) -> Labels<'static> {
        let Self { verb, group, version, resource, subresource, scope, dry_run, is_custom } = self;
        let [group, version, resource, subresource] =
            [group, version, resource, subresource].map(|it| Cow::Owned(it.into_owned()));
        Labels { verb, group, version, resource, subresource, scope, dry_run, is_custom }
    }

    /// Whether the client decides how long the request takes.
    pub(crate) fn is_long_running(&self) -> bool {
        let parts = ["log", "exec", "attach", "portforward", "proxy"];
        self.verb == "WATCH" || parts.contains(&&*self.subresource)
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
pub(crate) fn labels<'a>(head: &Head, action: &'a Action, route: &Route<'_>) -> Labels<'a> {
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
    if !route.is_served() {
        return Labels { verb, dry_run, ..Labels::default() };
    }
    let scope = match (target.name.as_str(), target.namespace.as_str()) {
        ("", "") => "cluster",
        ("", _) => "namespace",
        _ => "resource",
    };
    Labels {
        verb,
        group: Cow::Borrowed(&target.group),
        version: Cow::Borrowed(&target.version),
        resource: Cow::Borrowed(&target.resource),
        subresource: Cow::Borrowed(&target.subresource),
        scope,
        dry_run,
        is_custom: matches!(route, Route::Objects(target) if target.info.keeps_nulls()),
    }
}
