//! The requests that servers send to a node. Their paths are those of a kubelet.

use percent_encoding::percent_decode_str;
use quorate_agent::LogOptions;
use quorate_api_client::Call;
use quorate_executor::{ExecConfig, TerminalSize};
use quorate_types::ObjectKey;

/// A request about a pod.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Request {
    Logs(ObjectKey, String, LogOptions),
    /// Like `Logs`, but streamed.
    Stream(ObjectKey, String, LogOptions),
    /// Like `Stream`, and continued with new output until the pod ends.
    Follow(ObjectKey, String, LogOptions),
    Exec(ObjectKey, String, ExecConfig),
    /// The flag says whether to attach to standard input as well.
    Attach(ObjectKey, String, bool),
    Connect(ObjectKey, u16),
}

/// The parameter that names the node for which a request is meant.
pub(crate) const NODE: &str = "node";
/// The parameter that marks a connection to a webhook or an aggregated server.
pub(crate) const EXTENSION: &str = "extension";

/// The value of a parameter that needs no unescaping.
pub(crate) fn parameter<'q>(query: &'q str, name: &str) -> Option<&'q str> {
    query.split('&').find_map(|pair| pair.strip_prefix(name)?.strip_prefix('='))
}

impl Request {
    /// The namespace of its pod.
    pub(crate) fn namespace(&self) -> &str {
        let (Self::Logs(pod, ..)
        | Self::Stream(pod, ..)
        | Self::Follow(pod, ..)
        | Self::Exec(pod, ..)
        | Self::Attach(pod, ..)
        | Self::Connect(pod, _)) = self;
        pod.namespace.as_deref().unwrap_or_default()
    }

    /// The HTTP request.
    pub(crate) fn call(&self) -> Call {
        let at = |verb: &str, pod: &ObjectKey, what: &str| {
            let namespace = pod.namespace.as_deref().unwrap_or_default();
            Call::get(format!("/{verb}/{namespace}/{}/{what}", pod.name))
        };
        let logs =
            |verb, pod, container: &str, options| parameters(at(verb, pod, container), options);
        match self {
            Self::Logs(pod, container, options) => logs("containerLogs", pod, container, options),
            Self::Stream(pod, container, options) => logs("streamLogs", pod, container, options),
            Self::Follow(pod, container, options) => logs("followLogs", pod, container, options),
            Self::Exec(pod, container, exec) => {
                let mut call = at("exec", pod, container)
                    .with("tty", &exec.tty.to_string())
                    .with("input", &exec.stdin.to_string());
                if let Some(TerminalSize { columns, rows }) = exec.size {
                    call = call.with("size", &format!("{columns}x{rows}"));
                }
                exec.command.iter().fold(call, |call, word| call.with("command", word))
            }
            Self::Attach(pod, container, input) => {
                at("attach", pod, container).with("input", &input.to_string())
            }
            Self::Connect(pod, port) => at("portForward", pod, &port.to_string()),
        }
    }

    /// Parses what [`Request::call`] has created; `None` if it is something else.
    pub(crate) fn parse(path: &str, query: &str) -> Option<Self> {
        let parts: Vec<&str> = path.strip_prefix('/')?.split('/').collect();
        let [verb, namespace, pod, what] = parts[..] else { return None };
        let (pod, what) = (ObjectKey::namespaced(namespace, pod), what.to_owned());
        let query = || query.split('&').filter_map(|pair| pair.split_once('='));
        Some(match verb {
            "containerLogs" => Self::Logs(pod, what, log_options(query())),
            "streamLogs" => Self::Stream(pod, what, log_options(query())),
            "followLogs" => Self::Follow(pod, what, log_options(query())),
            "exec" => Self::Exec(pod, what, exec_spec(query())),
            "attach" => Self::Attach(pod, what, query().any(|pair| pair == ("input", "true"))),
            "portForward" => Self::Connect(pod, what.parse().ok()?),
            _ => return None,
        })
    }
}

fn parameters(call: Call, options: &LogOptions) -> Call {
    let mut call = call
        .with("previous", &options.previous.to_string())
        .with("timestamps", &options.timestamps.to_string())
        .with("limitBytes", &options.limit_bytes.to_string());
    if let Some(lines) = options.tail_lines {
        call = call.with("tailLines", &lines.to_string());
    }
    match options.since_ms {
        Some(since) => call.with("sinceMillis", &since.to_string()),
        None => call,
    }
}

/// Parameters that cannot be parsed are ignored.
fn log_options<'q>(query: impl Iterator<Item = (&'q str, &'q str)>) -> LogOptions {
    let mut options = LogOptions::default();
    for (name, value) in query {
        match name {
            "previous" => options.previous = value == "true",
            "timestamps" => options.timestamps = value == "true",
            "limitBytes" => options.limit_bytes = value.parse().unwrap_or(options.limit_bytes),
            "tailLines" => options.tail_lines = value.parse().ok(),
            "sinceMillis" => options.since_ms = value.parse().ok(),
            _ => {}
        }
    }
    options
}

fn exec_spec<'q>(query: impl Iterator<Item = (&'q str, &'q str)>) -> ExecConfig {
    let mut exec = ExecConfig::default();
    for (name, value) in query {
        match name {
            "tty" => exec.tty = value == "true",
            "input" => exec.stdin = value == "true",
            "size" => exec.size = size(value),
            // Only commands need unescaping: names of pods and containers contain no special characters.
            "command" => {
                exec.command.push(percent_decode_str(value).decode_utf8_lossy().into_owned());
            }
            _ => {}
        }
    }
    exec
}

fn size(text: &str) -> Option<TerminalSize> {
    let (columns, rows) = text.split_once('x')?;
    Some(TerminalSize { columns: columns.parse().ok()?, rows: rows.parse().ok()? })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn requests_round_trip_through_their_urls() {
        let pod = ObjectKey::namespaced("shop", "web-0.a");
        let main = || "main".to_owned();
        let logs = LogOptions {
            previous: true,
            tail_lines: Some(3),
            since_ms: Some(-5),
            timestamps: true,
            limit_bytes: 9,
        };
        let size = Some(TerminalSize { columns: 80, rows: 24 });
        let command = ["sh", "-c", "a=1&b %41\n\u{e9}", ""].map(str::to_owned).to_vec();
        let exec = ExecConfig { command, tty: true, size, ..ExecConfig::default() };
        for wanted in [
            Request::Logs(pod.clone(), main(), logs.clone()),
            Request::Stream(pod.clone(), main(), logs.clone()),
            Request::Follow(pod.clone(), main(), logs),
            Request::Logs(pod.clone(), main(), LogOptions::default()),
            Request::Exec(pod.clone(), main(), exec),
            Request::Attach(pod.clone(), main(), true),
            Request::Connect(pod, 8080),
        ] {
            let call = wanted.call();
            let (path, query) = call.path().split_once('?').unwrap_or((call.path(), ""));
            assert_eq!(Request::parse(path, query), Some(wanted));
        }
        for path in ["/", "/exec/a/b", "/exec/a/b/c/d", "/portForward/a/b/c", "/run/a/b/c"] {
            assert_eq!(Request::parse(path, ""), None, "{path}");
        }
    }
}
