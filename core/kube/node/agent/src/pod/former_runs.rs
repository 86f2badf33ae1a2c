//! Removes the files of old runs, so that a container that keeps crashing does not fill the disk.
//! Only the output of the latest two runs is available through the API.

use super::managed_files::termination_log;
use crate::base::error::ignore_not_found;
use crate::context::NodeContext;
use quorate_executor::{LogFile, TaskId};
use quorate_seams::spawn_blocking;
use std::fs;

/// Removes the files of the run before the previous one, when a new run begins.
pub(super) async fn remove_former_run(node: &NodeContext, task: &TaskId) {
    let Some(attempt) = task.attempt.checked_sub(2) else { return };
    let former = TaskId { attempt, ..task.clone() };
    let message = termination_log(&node.pod_dir(&former.pod), &former);
    let log = node.log_path(&former);
    let removed = spawn_blocking(move || {
        let mut files = LogFile::parts(&log).into_iter().chain([message]);
        files.try_for_each(|file| ignore_not_found(fs::remove_file(file)))
    });
    if let Some(Err(error)) = removed.await {
        tracing::warn!(task = %former, %error, "cannot remove the log of an earlier run");
    }
}
