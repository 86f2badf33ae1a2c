//! Reads the output of containers.
//!
//! Executors append lines in the CRI format to one log per run. The log lies in the pod's directory
//! and is removed with it. A long log is rotated into several files, of which the oldest are
//! deleted.

mod follow;

pub(crate) use follow::follow;
#[doc(inline)]
pub use quorate_supervisor::logs::LogOptions;
pub(crate) use quorate_supervisor::logs::select;

use crate::Error;
use crate::context::NodeContext;
use crate::context::pod_manager::PodManager;
use bytes::Bytes;
use futures::stream::BoxStream;
use quorate_executor::TaskId;
use quorate_kinds::k8s_openapi::api::core::v1::Pod;
use quorate_supervisor::logs::{self, on_disk};
use quorate_types::ObjectKey;
use std::io;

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
    let streamed = logs::stream(path.clone(), options).await;
    streamed.map_err(|source| Error::Io { what: "cannot read", path, source })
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
