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
use futures::stream::{BoxStream, iter, try_unfold};
use hyper::Method;
use quorate_resources::pod::view;
use quorate_resources::{GroupKind, Object, ObjectKey, timestamp};
use quorate_seams::{Seams, SharedClock};
use serde_json::Value;
use std::fmt;
use std::io;
use std::sync::Arc;
use std::time::Duration;

/// The memory reserved for a log while it is read. Few logs are longer, and only a limited number is read at once.
const LOG_BYTES: u64 = 4 << 20;

/// How often a followed log is read again.
const POLL_INTERVAL: Duration = Duration::from_millis(250);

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
    /// The output of a container so far.
    ///
    /// # Errors
    /// Why there is no output: the container has not started, or no node runs the pod.
    async fn read(
        &self,
        pod: &ObjectKey,
        container: &str,
        query: &LogQuery,
    ) -> Result<String, String>;

    /// Like [`PodLogs::read`], but with the bytes unchanged.
    ///
    /// # Errors
    /// As for [`PodLogs::read`].
    async fn read_bytes(
        &self,
        pod: &ObjectKey,
        container: &str,
        query: &LogQuery,
    ) -> Result<Bytes, String> {
        self.read(pod, container, query).await.map(Bytes::from)
    }

    /// The output of a container as a stream, so that a long log is never in memory as a whole. With `follow`, the
    /// stream goes on until the pod ends. An error is the last item, and the response fails with it. `None` if the
    /// output can only be read as a whole.
    ///
    /// # Errors
    /// As for [`PodLogs::read`].
    async fn output(
        &self,
        _pod: &ObjectKey,
        _container: &str,
        _query: &LogQuery,
        _follow: bool,
    ) -> Result<Option<BoxStream<'static, io::Result<Bytes>>>, String> {
        Ok(None)
    }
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
    let mut query = query(call, api.objects(false).seams())?;
    if pod["spec"]["nodeName"].as_str().is_none_or(str::is_empty) {
        // There is no output yet.
        return Ok(reply::text(204, ""));
    }
    let follows = call.query.flag("follow")?;
    let access = call.to_pod(&object)?;
    let output = source.output(&key, &container, &query, follows).await;
    if let Some(output) = output.map_err(Failure::BadRequest)? {
        return Ok(counted(output, access));
    }
    if !follows {
        let expected = query.limit_bytes.unwrap_or(LOG_BYTES).min(LOG_BYTES);
        let _room = call.flow.reserve(usize::try_from(expected).unwrap_or_default()).await;
        let read = source.read_bytes(&key, &container, &query).await;
        return Ok(reply::text(200, read.map_err(Failure::BadRequest)?));
    }
    // To recognize new lines, following needs the output before the requested lines too.
    let tail = query.tail_lines.take();
    let text = source.read(&key, &container, &query).await.map_err(Failure::BadRequest)?;
    let first = Bytes::copy_from_slice(last_lines(&text, tail).as_bytes());
    let clock = api.objects(false).seams().clock.clone();
    let sent = SentOutput::of(&text);
    let follow = Follow { source, api: api.clone(), target: key, container, query, clock, sent };
    let first = iter([first]).filter(|text| std::future::ready(!text.is_empty()));
    Ok(counted(first.map(Ok).chain(try_unfold(follow, Follow::next)).boxed(), access))
}

/// A response that counts as a stream until it is sent or dropped.
fn counted(output: BoxStream<'static, io::Result<Bytes>>, access: PodAccess) -> Reply {
    reply::text_stream(output.inspect(move |_| {
        let _held = &access;
    }))
}

/// The last lines of a text, or all of it.
fn last_lines(text: &str, lines: Option<usize>) -> &str {
    let Some(lines) = lines else { return text };
    let ends = text.strip_suffix('\n').unwrap_or(text);
    let Some(before) = lines.checked_sub(1) else { return "" };
    let begin = ends.rmatch_indices('\n').nth(before).map_or(0, |(at, _)| at + 1);
    &text[begin..]
}

/// How much of an output was sent: its length, and its last bytes.
///
/// The output can lose its beginning when it becomes long, and starts again with a restarted container, so
/// the length alone is not enough.
struct SentOutput {
    length: usize,
    end: String,
}

impl SentOutput {
    /// How many of the last bytes are kept to find the position again.
    const END_BYTES: usize = 4096;

    fn of(text: &str) -> Self {
        let begin = text.ceil_char_boundary(text.len().saturating_sub(Self::END_BYTES));
        Self { length: text.len(), end: text[begin..].to_owned() }
    }

    /// The part of the output that was not sent yet.
    fn new_in<'t>(&self, text: &'t str) -> &'t str {
        let same = text.get(..self.length).is_some_and(|sent| sent.ends_with(&self.end));
        let until = if same {
            Some(self.length)
        } else {
            text.rfind(&self.end).map(|at| at + self.end.len())
        };
        &text[until.unwrap_or(0)..]
    }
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

/// A log that is followed until its pod is deleted or has ended.
struct Follow {
    source: Arc<dyn PodLogs>,
    api: Served,
    target: ObjectKey,
    container: String,
    query: LogQuery,
    clock: SharedClock,
    sent: SentOutput,
}

impl Follow {
    async fn next(mut self) -> io::Result<Option<(Bytes, Self)>> {
        loop {
            let over = !self.runs().await?;
            let text = match self.source.read(&self.target, &self.container, &self.query).await {
                Ok(text) => text,
                // The output is deleted with its pod.
                Err(_) if self.pod().await?.is_none_or(|pod| pod.metadata.is_deleting()) => {
                    return Ok(None);
                }
                Err(reason) => return Err(io::Error::other(reason)),
            };
            let more = Bytes::copy_from_slice(self.sent.new_in(&text).as_bytes());
            if !more.is_empty() {
                self.sent = SentOutput::of(&text);
                return Ok(Some((more, self)));
            }
            if over {
                return Ok(None);
            }
            self.clock.sleep(POLL_INTERVAL).await;
        }
    }

    async fn pod(&self) -> io::Result<Option<Object>> {
        match self.api.objects(false).get(&GroupKind::new("", "Pod"), &self.target).await {
            Err(error) if error.is_not_found() => Ok(None),
            found => found.map(Some).map_err(io::Error::other),
        }
    }

    async fn runs(&self) -> io::Result<bool> {
        let Some(pod) = self.pod().await? else { return Ok(false) };
        Ok(!view::status(&pod).has_ended())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn a_followed_log_has_no_duplicates_or_gaps() {
        let sent = SentOutput::of("one\ntwo\n");
        assert_eq!(sent.new_in("one\ntwo\n"), "");
        assert_eq!(sent.new_in("one\ntwo\nthree\n"), "three\n");
        let long: String = (0..2000).map(|line| format!("line {line}\n")).collect();
        let (cut, more) = (&long[10_000..], "line 2000\n");
        assert_eq!(
            SentOutput::of(&long).new_in(&format!("{cut}{more}")),
            more,
            "the beginning is gone"
        );
        assert_eq!(SentOutput::of(&long).new_in("anew\n"), "anew\n", "another run");
        assert_eq!(SentOutput::of("").new_in("first\n"), "first\n");
    }

    #[test]
    fn lines_are_counted_from_the_end() {
        let text = "one\ntwo\nthree\n";
        for (lines, want) in [
            (Some(0), ""),
            (Some(1), "three\n"),
            (Some(2), "two\nthree\n"),
            (Some(9), text),
            (None, text),
        ] {
            assert_eq!(last_lines(text, lines), want, "{lines:?}");
        }
    }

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
