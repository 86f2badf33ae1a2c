//! Logs of pods: the subresource `log`.
//!
//! The API does not know nodes: the application provides access to the output of pods ([`PodLogs`]).

use crate::handlers::Call;
use crate::outbound::PodAccess;
use crate::protocol::request::Target;
use crate::protocol::response::{Failure, Reply, reply};
use crate::served::Served;
use async_trait::async_trait;
use bytes::Bytes;
use futures::StreamExt;
use futures::stream::BoxStream;
use hyper::Method;
use quorate_resources::{ObjectKey, timestamp};
use quorate_seams::Seams;
use serde_json::Value;
use std::fmt;
use std::io;
use std::sync::Arc;

/// Which part of the output to read, and how to format it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LogQuery {
    /// Read the run before the latest one.
    pub previous: bool,
    /// At most this many lines, from the end.
    pub tail_lines: Option<usize>,
    /// Only lines written since this wall time, in milliseconds since the Unix epoch.
    pub since_ms: Option<i64>,
    /// Prefix each line with its timestamp.
    pub timestamps: bool,
    /// At most this many bytes.
    pub limit_bytes: Option<u64>,
}

/// Reads the output of pods.
#[async_trait]
pub trait PodLogs: Send + Sync + fmt::Debug + 'static {
    /// The output of a container as a stream, so that a long log is never in memory as a whole. With `follow`, the
    /// stream goes on until the container exits. An error is the last item, and the response fails with that error.
    ///
    /// # Errors
    /// Why there is no output: the container has not started, or no node runs the pod.
    async fn output(
        &self,
        pod: &ObjectKey,
        container: &str,
        query: &LogQuery,
        follow: bool,
    ) -> Result<BoxStream<'static, io::Result<Bytes>>, String>;
}

/// Handles a request for a pod's log.
pub(crate) async fn log(
    source: Option<Arc<dyn PodLogs>>,
    api: &Served,
    call: &Call,
    target: &Target<'_>,
) -> Result<Reply, Failure> {
    if call.method != Method::GET {
        return Err(Failure::NoSuchVerb);
    }
    let source = source.ok_or(Failure::NoSuchPath)?;
    let name = target.name.clone().unwrap_or_default();
    let key = ObjectKey { namespace: target.namespace.clone(), name };
    let object = api.objects(false).get(&target.info.group_kind(), &key).await?;
    let pod = serde_json::to_value(&object).unwrap_or_default();
    let container = container(&key, &pod, call.query.text("container"))?;
    let query = query(call, api.objects(false).seams())?;
    if pod["spec"]["nodeName"].as_str().is_none_or(str::is_empty) {
        // There is no output yet.
        return Ok(reply::text(204, ""));
    }
    let follows = call.query.flag("follow")?;
    let access = call.to_pod(&object)?;
    let output = source.output(&key, &container, &query, follows).await;
    Ok(counted(output.map_err(Failure::BadRequest)?, access))
}

/// A response that counts as a stream until it is sent or dropped.
fn counted(output: BoxStream<'static, io::Result<Bytes>>, access: PodAccess) -> Reply {
    reply::text_stream(output.inspect(move |_| {
        let _held = &access;
    }))
}

/// The container to read: the requested one, or the only one.
pub(crate) fn container(
    key: &ObjectKey,
    pod: &Value,
    asked: Option<&str>,
) -> Result<String, Failure> {
    let named = |list: &str| -> Vec<String> {
        let list = pod.pointer(list).and_then(Value::as_array).into_iter().flatten();
        list.filter_map(|one| one.get("name")?.as_str().map(str::to_owned)).collect()
    };
    let containers = named("/spec/containers");
    let others = [named("/spec/initContainers"), named("/spec/ephemeralContainers")].concat();
    let name = &key.name;
    match (asked, &containers[..]) {
        (Some(asked), _) if containers.iter().chain(&others).any(|one| one == asked) => {
            Ok(asked.to_owned())
        }
        (Some(asked), _) => {
            Err(Failure::bad(format!("container {asked} is not valid for pod {name}")))
        }
        (None, [only]) => Ok(only.clone()),
        (None, several) => Err(Failure::bad(format!(
            "a container name must be specified for pod {name}, choose one of: [{}]",
            several.join(" ")
        ))),
    }
}

fn query(call: &Call, seams: &Seams) -> Result<LogQuery, Failure> {
    let positive = |name: &'static str| match call.query.number(name)? {
        Some(number) if number < 0 => {
            Err(Failure::parameter(name, &number.to_string(), "must not be negative"))
        }
        number => Ok(number.and_then(|number| u64::try_from(number).ok())),
    };
    let ago = positive("sinceSeconds")?.map(|seconds| {
        let back = i64::try_from(seconds).unwrap_or(i64::MAX).saturating_mul(1000);
        seams.clock.wall().as_millis().saturating_sub(back)
    });
    let since = match (ago, call.query.text("sinceTime").map(moment).transpose()?) {
        (Some(_), Some(_)) => {
            let message = "at most one of `sinceTime` or `sinceSeconds` may be specified";
            return Err(Failure::bad(message));
        }
        (ago, at) => ago.or(at),
    };
    Ok(LogQuery {
        previous: call.query.flag("previous")?,
        tail_lines: positive("tailLines")?
            .map(|lines| usize::try_from(lines).unwrap_or(usize::MAX)),
        since_ms: since,
        timestamps: call.query.flag("timestamps")?,
        limit_bytes: positive("limitBytes")?,
    })
}

/// A time in any zone, in milliseconds.
fn moment(text: &str) -> Result<i64, Failure> {
    let seconds = timestamp::parse(text).ok_or_else(|| {
        Failure::parameter("sinceTime", text, "must be a time such as 2026-01-01T00:00:00Z")
    })?;
    Ok(seconds.saturating_mul(1000))
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn a_log_begins_at_a_time_in_any_zone() {
        let noon = 1_767_268_800_000;
        for text in
            ["2026-01-01T12:00:00Z", "2026-01-01T13:00:00+01:00", "2026-01-01T07:00:00-05:00"]
        {
            assert_eq!(moment(text).unwrap(), noon, "{text}");
        }
        assert!(moment("noon").is_err());
    }

    #[test]
    fn a_container_is_named_unless_there_is_only_one() {
        let key = ObjectKey::namespaced("default", "web");
        let one = json!({ "spec": { "containers": [{ "name": "a" }] } });
        let two = json!({ "spec": {
            "containers": [{ "name": "a" }, { "name": "b" }], "initContainers": [{ "name": "i" }],
            "ephemeralContainers": [{ "name": "e" }],
        } });
        assert_eq!(container(&key, &one, None).unwrap(), "a");
        assert_eq!(container(&key, &two, Some("i")).unwrap(), "i");
        assert_eq!(container(&key, &two, Some("e")).unwrap(), "e");
        let unsaid = container(&key, &two, None).unwrap_err().to_string();
        assert!(unsaid.contains("choose one of: [a b]"), "{unsaid}");
        let wrong = container(&key, &one, Some("b")).unwrap_err().to_string();
        assert_eq!(wrong, "container b is not valid for pod web");
    }
}
