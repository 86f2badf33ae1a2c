//! `/health`: whether the cluster can serve requests through this member.

use super::query::Query;
use super::{json, only_get};
use crate::context::counts::count;
use crate::context::{Context, Shared};
use crate::convert::wire_alarm;
use crate::version::minor;
use axum::Router;
use axum::extract::RawQuery;
use axum::response::Response;
use axum::routing::get;
use quorate_member::Role;
use quorate_store::{Consistency, RangeRequest, Store};
use quorate_types::ContextError;
use std::sync::Arc;
use tonic::codegen::http::StatusCode;

pub(super) fn routes(context: &Context) -> Router {
    let context = Arc::clone(context);
    let health = move |RawQuery(query): RawQuery| {
        let context = Arc::clone(&context);
        async move { health(&context, &Query::read(query.as_deref())).await }
    };
    Router::new().route("/health", only_get(get(health)))
}

async fn health(context: &Shared, query: &Query) -> Response {
    let (code, healthy, reason) = match check(context, query).await {
        Ok(()) => (StatusCode::OK, true, String::new()),
        Err(reason) => (StatusCode::SERVICE_UNAVAILABLE, false, reason.to_string()),
    };
    let counts = &context.counts;
    count(if healthy { &counts.health_successes } else { &counts.health_failures });
    // etcd 3.4 returns no reason.
    let body = match minor(&context.options.version) < (3, 5) {
        true => serde_json::json!({ "health": healthy.to_string() }),
        false => serde_json::json!({ "health": healthy.to_string(), "reason": reason }),
    };
    json(code, body.to_string())
}

async fn check(context: &Shared, query: &Query) -> Result<(), ContextError> {
    let serializable = query.is("serializable", "true");
    for alarm in context.member.raised_alarms() {
        let name = wire_alarm(&alarm).alarm().as_str_name();
        if !query.lists("exclude", name) {
            return Err(format!("ALARM {name}").into());
        }
    }
    if !serializable && !context.rules.has_leader() {
        return Err("RAFT NO LEADER".into());
    }
    let read = context.probe(serializable).await;
    read.map_err(|status| {
        ContextError::new(format!("RANGE ERROR:{}", status.message())).with_source(status)
    })?;
    if !serializable && awaits_vote(context) {
        return Err("RAFT NO VOTE YET".into());
    }
    Ok(())
}

/// Whether a member that was added as a voter still refuses what a learner refuses.
fn awaits_vote(context: &Shared) -> bool {
    let own = context.member.members().into_iter().find(|it| it.id == context.member.id());
    own.is_some_and(|own| match own.role {
        Role::Learner => own.joining,
        Role::Voter => context.rules.is_learner(),
    })
}

impl Shared {
    /// Reads a key to check whether the member, or with a linearizable read the cluster, responds.
    pub(super) async fn probe(&self, serializable: bool) -> Result<(), tonic::Status> {
        let mut range = RangeRequest::key("health");
        range.keys_only = true;
        range.limit = 1;
        if serializable {
            range.consistency = Consistency::Serializable;
        }
        self.member.range(range).await.map(|_| ()).map_err(crate::errors::status)
    }
}
