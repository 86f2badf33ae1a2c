//! Reads the output of containers.
//!
//! Executors append lines in the CRI format to one log per run. The log lies in the pod's directory
//! and is removed with it. A long log is rotated into several files, of which the oldest are
//! deleted.

mod follow;
mod lines;
mod reader;

pub(crate) use follow::{Until, follow};

use crate::Error;
use crate::context::NodeContext;
use crate::context::pod_manager::PodManager;
use bytes::Bytes;
use futures::stream::{BoxStream, StreamExt, empty, iter, try_unfold};
use lines::Unframer;
use quorate_executor::TaskId;
use quorate_kinds::k8s_openapi::api::core::v1::Pod;
use quorate_seams::spawn_blocking;
use quorate_types::ObjectKey;
use reader::Reader;
use std::io;
use std::path::{Path, PathBuf};

/// Which part of the output to read, and how to format it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogOptions {
    /// Read the run before the current one. While the container waits to run again, this is the run
    /// that ended last.
    pub previous: bool,
    /// At most this many lines, from the end.
    pub tail_lines: Option<usize>,
    /// Only lines written since this wall time, in milliseconds since the Unix epoch.
    pub since_ms: Option<i64>,
    /// Prefix each line with its timestamp.
    pub timestamps: bool,
    /// At most this many bytes, from the start of what the other options select. No limit by
    /// default.
    pub limit_bytes: u64,
}

impl Default for LogOptions {
    fn default() -> Self {
        Self {
            previous: false,
            tail_lines: None,
            since_ms: None,
            timestamps: false,
            limit_bytes: u64::MAX,
        }
    }
}

/// Reads the output of a container of a pod on this node. The name may be omitted if the pod has
/// only one container.
pub(crate) async fn read(
    node: &NodeContext,
    pods: &PodManager,
    pod: &ObjectKey,
    container: Option<&str>,
    options: LogOptions,
) -> Result<Vec<u8>, Error> {
    let path = node.log_path(&run(node, pods, pod, container, options.previous)?);
    let shown = path.clone();
    let read = on_disk(move || select(&path, &options)).await;
    read.map_err(|source| Error::Io { what: "cannot read", path: shown, source })
}

/// Like [`read`], but in chunks, so that memory use does not depend on the length of the output. If
/// reading fails later, the last item is the error.
pub(crate) async fn stream(
    node: &NodeContext,
    pods: &PodManager,
    pod: &ObjectKey,
    container: &str,
    options: LogOptions,
) -> Result<BoxStream<'static, io::Result<Bytes>>, Error> {
    let path = node.log_path(&run(node, pods, pod, Some(container), options.previous)?);
    let shown = path.clone();
    // Reading the first chunk shows whether the log can be read at all.
    let first = next_of(move || Part::open(path, &options)).await;
    let first = first.map_err(|source| Error::Io { what: "cannot read", path: shown, source })?;
    let Some((first, part)) = first else { return Ok(empty().boxed()) };
    let others = try_unfold(part, |part| next_of(move || Ok(part)));
    Ok(iter([Ok(first)]).chain(others).boxed())
}

/// The next chunk and the rest of the selection; `None` at its end.
async fn next_of(
    part: impl FnOnce() -> io::Result<Part> + Send + 'static,
) -> io::Result<Option<(Bytes, Part)>> {
    on_disk(move || {
        let mut part = part()?;
        Ok(part.next()?.map(|piece| (Bytes::from(piece), part)))
    })
    .await
}

/// Reads files on a blocking thread.
async fn on_disk<T: Send + 'static>(
    read: impl FnOnce() -> io::Result<T> + Send + 'static,
) -> io::Result<T> {
    let read = spawn_blocking(read).await;
    read.unwrap_or_else(|| Err(io::Error::other("the reading thread panicked")))
}

/// Finds the run whose output is requested.
fn run(
    node: &NodeContext,
    pods: &PodManager,
    pod: &ObjectKey,
    container: Option<&str>,
    previous: bool,
) -> Result<TaskId, Error> {
    let (uid, runs) = pods.runs(pod).ok_or_else(|| Error::NoPod(pod.clone()))?;
    let no_run = |container: &str, reason: String| Error::NoRun {
        pod: pod.clone(),
        container: container.to_owned(),
        reason,
    };
    let names: Vec<&String> = runs.attempts.keys().collect();
    let name = match (container, names.as_slice()) {
        (Some(name), _) => name,
        (None, [only]) => only.as_str(),
        (None, _) => {
            return Err(no_run(
                "",
                format!("a container name must be specified, choose one of {names:?}"),
            ));
        }
    };
    let latest = runs.attempts.get(name);
    let latest = *latest
        .ok_or_else(|| no_run(name, format!("has not run; containers that have: {names:?}")))?;
    let attempt = if previous && !is_last_state(node, pod, name, latest) {
        latest
            .checked_sub(1)
            .ok_or_else(|| no_run(name, "previous terminated container not found".to_owned()))?
    } else {
        latest
    };
    Ok(TaskId { pod: uid, name: name.to_owned(), attempt })
}

/// Whether the pod's status shows the latest run of a container as its last state, because the
/// container waits to run again.
fn is_last_state(node: &NodeContext, pod: &ObjectKey, container: &str, latest: u32) -> bool {
    let Some(pod) = node.cache.snapshot().and_then(|all| all.get::<Pod>(pod)) else { return false };
    let lists = pod.status.iter();
    let lists = lists.flat_map(|it| [&it.init_container_statuses, &it.container_statuses]);
    let mut statuses = lists.flatten().flatten().filter(|status| status.name == container);
    statuses.any(|status| {
        let waits = status.state.as_ref().is_some_and(|state| state.waiting.is_some());
        let last = status.last_state.as_ref().and_then(|last| last.terminated.as_ref());
        waits
            && u32::try_from(status.restart_count) == Ok(latest)
            && last.is_some_and(|last| last.container_id == status.container_id)
    })
}

/// Reads the selected part of a log. A missing log counts as empty, because it is only created with
/// its first line.
pub(crate) fn select(path: &Path, options: &LogOptions) -> io::Result<Vec<u8>> {
    let (mut part, mut output) = (Part::open(path.to_owned(), options)?, Vec::new());
    while let Some(piece) = part.next()? {
        output.extend(piece);
    }
    Ok(output)
}

/// The selected part of a log, as of now.
#[derive(Default)]
struct Part {
    reader: Reader,
    /// Number of bytes that may still be returned.
    left: u64,
}

impl Part {
    fn open(path: PathBuf, options: &LogOptions) -> io::Result<Self> {
        let unframer = Unframer::new(options.timestamps, options.since_ms);
        let reader = Reader::of_now(path, unframer, options.tail_lines)?;
        Ok(Self { reader, left: options.limit_bytes })
    }

    /// The next chunk; `None` at the end.
    fn next(&mut self) -> io::Result<Option<Vec<u8>>> {
        if self.left == 0 {
            return Ok(None);
        }
        let mut piece = self.reader.read()?;
        piece.truncate(usize::try_from(self.left).unwrap_or(usize::MAX));
        self.left = self.left.saturating_sub(u64::try_from(piece.len()).unwrap_or(u64::MAX));
        Ok(Some(piece).filter(|piece| !piece.is_empty()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs;

    #[test]
    fn tail_and_limit_apply_across_rotated_files() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("log");
        let line = |text: &str| format!("2026-01-01T00:00:00Z stdout F {text}\n");
        fs::write(dir.path().join("log.1"), line("one") + &line("two")).unwrap();
        fs::write(&path, line("three") + &line("four")).unwrap();
        let text = |tail_lines, limit_bytes| {
            let options = LogOptions { tail_lines, limit_bytes, ..LogOptions::default() };
            String::from_utf8(select(&path, &options).unwrap()).unwrap()
        };
        assert_eq!(text(None, u64::MAX), "one\ntwo\nthree\nfour\n");
        assert_eq!(text(None, 5), "one\nt", "the first bytes");
        assert_eq!(text(Some(3), u64::MAX), "two\nthree\nfour\n");
        assert_eq!(text(Some(1), 2), "fo");
        assert_eq!(select(&dir.path().join("none"), &LogOptions::default()).unwrap(), b"");
    }

    #[test]
    fn a_log_is_not_read_through_a_link_or_from_a_fifo() {
        let dir = tempfile::tempdir().unwrap();
        let [other, link, pipe] = ["other", "link", "pipe"].map(|name| dir.path().join(name));
        fs::write(&other, "T stdout F private\n").unwrap();
        std::os::unix::fs::symlink(&other, &link).unwrap();
        rustix::fs::mkfifoat(rustix::fs::CWD, &pipe, rustix::fs::Mode::RWXU).unwrap();
        let last = LogOptions { tail_lines: Some(1), ..LogOptions::default() };
        for options in [LogOptions::default(), last] {
            let read = [&other, &link, &pipe].map(|log| select(log, &options).unwrap_or_default());
            assert_eq!(read, [&b"private\n"[..], b"", b""]);
        }
    }
}
