//! Termination messages of containers: the contents of their termination logs or, with
//! `FallbackToLogsOnError`, the end of the output of failed ones. A restarted agent reads them
//! again.

use super::containers::find;
use super::managed_files::termination_log;
use crate::context::NodeContext;
use crate::node::logs::{LogOptions, select};
use crate::volumes::pod_cleanup::MAX_MESSAGE_BYTES;
use crate::volumes::{find_file, read_start};
use quorate_executor::TaskId;
use quorate_kinds::k8s_openapi::api::core::v1::{ContainerState, Pod, PodStatus};
use quorate_seams::spawn_blocking;
use quorate_supervisor::machine::PodRecord;
use std::collections::BTreeMap;
use std::path::Path;

/// Maximum sizes as with a kubelet: of the output that replaces a message, in bytes and lines.
const OUTPUT: usize = 2048;
const OUTPUT_LINES: usize = 80;

/// The messages of a pod's runs that have ended, including empty ones.
#[derive(Debug, Default)]
pub(super) struct TerminationMessages(BTreeMap<TaskId, String>);

impl TerminationMessages {
    /// Reads the messages of runs that have ended since the last call.
    pub(super) async fn update(&mut self, node: &NodeContext, pod: &Pod, record: &PodRecord) {
        let ended = ended(record);
        self.0.retain(|task, _| ended.contains_key(task));
        for (task, failed) in ended {
            if self.0.contains_key(&task) {
                continue;
            }
            let (file, log) =
                (termination_log(&node.pod_dir(&task.pod), &task), node.log_path(&task));
            let by_log = failed && falls_back(pod, &task.name);
            let read = spawn_blocking(move || message(&file, by_log.then_some(&*log))).await;
            self.0.insert(task, read.unwrap_or_default());
        }
    }

    /// Adds the messages to the terminated states in a status.
    pub(super) fn add_to(&self, status: &mut PodStatus, record: &PodRecord) {
        let lists = [
            &mut status.init_container_statuses,
            &mut status.container_statuses,
            &mut status.ephemeral_container_statuses,
        ];
        for container in lists.into_iter().flatten().flatten() {
            let Some(latest) = record.task(&container.name) else { continue };
            let Some(known) = record.containers.get(&container.name) else { continue };
            // If another run follows, the status shows this one as the last state.
            let is_last = known.ended.is_some()
                && container.state.as_ref().is_some_and(|state| state.terminated.is_none());
            let before = latest.attempt.saturating_sub(u32::from(!is_last));
            let before = TaskId { attempt: before, ..latest.clone() };
            self.add(&mut container.state, &latest);
            self.add(&mut container.last_state, &before);
        }
    }

    fn add(&self, state: &mut Option<ContainerState>, task: &TaskId) {
        let end = state.as_mut().and_then(|state| state.terminated.as_mut());
        let said = self.0.get(task).filter(|said| !said.is_empty());
        if let (Some(end), Some(said)) = (end, said) {
            let known = end.message.take().map(|known| format!("{known}: {said}"));
            end.message = Some(known.unwrap_or_else(|| said.clone()));
        }
    }
}

/// The runs that a status may show as terminated, and whether they failed.
fn ended(record: &PodRecord) -> BTreeMap<TaskId, bool> {
    let runs = record.containers.iter().flat_map(|(name, container)| {
        let latest = container.ended.as_ref().map(|exit| (container.attempt, exit));
        let before =
            container.last.as_ref().map(|run| (container.attempt.saturating_sub(1), &run.exit));
        let runs = [latest, before].into_iter().flatten();
        runs.map(move |(attempt, exit)| {
            let (pod, name) = (record.uid.clone(), name.clone());
            (TaskId { pod, name, attempt }, !exit.succeeded())
        })
    });
    runs.collect()
}

fn falls_back(pod: &Pod, container: &str) -> bool {
    let found = pod.spec.as_ref().and_then(|spec| find(spec, container));
    let policy = found.and_then(|one| one.termination_message_policy.clone());
    policy.as_deref() == Some("FallbackToLogsOnError")
}

/// The termination message of a run, from its file or, if that is empty, from its log if one is
/// given.
fn message(file: &Path, log: Option<&Path>) -> String {
    // A run without the file has no message, nor has one that has put something else in its place.
    let mut said =
        find_file(file).and_then(|it| read_start(&it, MAX_MESSAGE_BYTES)).unwrap_or_default();
    if let Some(log) = log.filter(|_| said.is_empty()) {
        let options = LogOptions { tail_lines: Some(OUTPUT_LINES), ..LogOptions::default() };
        let output = select(log, &options).unwrap_or_default();
        said = output[output.len().saturating_sub(OUTPUT)..].to_vec();
    }
    String::from_utf8_lossy(&said).into_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_termination_message_falls_back_to_the_log() {
        let dir = tempfile::tempdir().unwrap();
        let (file, log) = (dir.path().join("message"), dir.path().join("log"));
        assert_eq!(message(&file, Some(&log)), "");
        let lines: String = (0..200).map(|line| format!("T stdout F line {line}\n")).collect();
        std::fs::write(&log, lines).unwrap();
        let quoted = message(&file, Some(&log));
        assert!(quoted.starts_with("line 120\n") && quoted.ends_with("line 199\n"), "{quoted}");
        assert_eq!(message(&file, None), "");
        std::fs::write(&file, "disk is full").unwrap();
        assert_eq!(message(&file, Some(&log)), "disk is full");
    }

    #[test]
    fn a_message_is_the_start_of_a_regular_file() {
        let dir = tempfile::tempdir().unwrap();
        let [huge, link, pipe] = ["huge", "link", "pipe"].map(|name| dir.path().join(name));
        std::fs::File::create(&huge).unwrap().set_len(1 << 40).unwrap();
        std::os::unix::fs::symlink(&huge, &link).unwrap();
        rustix::fs::mkfifoat(rustix::fs::CWD, &pipe, rustix::fs::Mode::RWXU).unwrap();
        assert_eq!([huge, link, pipe].map(|file| message(&file, None).len()), [4096, 0, 0]);
    }
}
