//! The part of a pod's journal entry beside its record.

use super::{PodRecord, Requirements};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// Notes about the latest runs of a pod's containers.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Notes {
    /// The kernel's boot ID when the notes were last updated; empty if unknown.
    pub(super) boot: String,
    /// By container name.
    runs: BTreeMap<String, RunNotes>,
    /// The resources that the node has granted, by container name; empty if unknown.
    pub allocated: BTreeMap<String, Requirements>,
    /// All containers are being stopped, to be started again.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub restarting_all: bool,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
struct RunNotes {
    /// The machine has rebooted since the run began, or a rule has restarted all containers.
    outdated: bool,
    /// The image of the run; empty if unknown.
    image: String,
    /// Its digest, if the executor has told it.
    #[serde(skip_serializing_if = "Option::is_none")]
    image_id: Option<String>,
    /// The resources with which the run is configured, if they are known.
    resources: Option<Requirements>,
    /// The run has to end because its container has a new image, is resized by a restart, or restarts with all
    /// others. Another run follows, whatever the restart policy is.
    replaced: bool,
    /// The agent has stopped the run before it had finished. Even with exit code 0 it has not
    /// succeeded.
    interrupted: bool,
    /// An earlier agent was about to start the task, which must not run twice.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    launched: bool,
}

impl Notes {
    /// Records the current boot. Runs from an earlier boot are marked, because everything that they
    /// had in memory and in the kernel is gone.
    pub fn note_boot(&mut self, boot: &str, record: &PodRecord) {
        if boot.is_empty() || self.boot == boot {
            return;
        }
        if !self.boot.is_empty() {
            for name in record.containers.keys() {
                self.runs.entry(name.clone()).or_default().outdated = true;
            }
        }
        boot.clone_into(&mut self.boot);
    }

    /// Records that the init containers have to run again before the next run of a container, as after a reboot.
    pub(super) fn outdate(&mut self, container: &str) {
        self.runs.entry(container.to_owned()).or_default().outdated = true;
    }

    /// Whether the machine has rebooted, or all containers were restarted, since the latest run of one began.
    pub(super) fn is_outdated(&self, container: &str) -> bool {
        self.runs.get(container).is_some_and(|run| run.outdated)
    }

    /// Records that an earlier agent was about to start the latest run of a container.
    pub(crate) fn note_launched(&mut self, container: &str) {
        self.runs.entry(container.to_owned()).or_default().launched = true;
    }

    /// Whether the machine has restarted since the current run of a container began.
    pub(crate) fn is_from_before_reboot(&self, container: &str) -> bool {
        self.runs.get(container).is_some_and(|run| run.outdated)
    }

    /// Whether the latest run of a container may have started before a reboot, even if nothing else shows that.
    pub(super) fn was_launched_before_reboot(&self, container: &str) -> bool {
        self.runs.get(container).is_some_and(|run| run.launched && run.outdated)
    }

    /// Takes the notes about the latest run of a container from others.
    pub(crate) fn copy_run(&mut self, container: &str, from: &Self) {
        self.runs
            .insert(container.to_owned(), from.runs.get(container).cloned().unwrap_or_default());
    }

    /// Whether the latest run of a container is being replaced by one with another image or other
    /// resources.
    pub fn is_replaced(&self, container: &str) -> bool {
        self.runs.get(container).is_some_and(|run| run.replaced)
    }

    /// Whether the agent has stopped the latest run of a container before it had finished.
    pub fn is_interrupted(&self, container: &str) -> bool {
        self.runs.get(container).is_some_and(|run| run.interrupted)
    }

    /// Records that the latest run of a container has to stop before it has finished.
    pub fn interrupt(&mut self, container: &str) {
        self.runs.entry(container.to_owned()).or_default().interrupted = true;
    }

    /// The image of the latest run of a container; empty if unknown.
    pub fn image(&self, container: &str) -> &str {
        self.runs.get(container).map_or("", |run| run.image.as_str())
    }

    pub fn image_id(&self, container: &str) -> Option<&str> {
        self.runs.get(container)?.image_id.as_deref()
    }

    pub fn note_image_id(&mut self, container: &str, id: Option<String>) {
        self.runs.entry(container.to_owned()).or_default().image_id = id;
    }

    /// Whether the latest run of a container is known to have a different image.
    pub(super) fn has_other_image(&self, container: &str, image: &str) -> bool {
        !matches!(self.image(container), known if known.is_empty() || known == image)
    }

    /// The resources of the latest run of a container, if they are known.
    pub fn resources(&self, container: &str) -> Option<&Requirements> {
        self.runs.get(container)?.resources.as_ref()
    }

    /// The resources of which the latest run of a container has not got what is allocated to it.
    pub fn resized(&self, container: &str) -> Vec<&'static str> {
        let known = self.resources(container).zip(self.allocated.get(container));
        let differing = known.filter(|(actual, allocated)| actual != allocated);
        differing.map(|(actual, allocated)| actual.changes(allocated)).unwrap_or_default()
    }

    /// Whether there is such a resource.
    pub fn is_resized(&self, container: &str) -> bool {
        !self.resized(container).is_empty()
    }

    /// Records that the latest run of a container has what is allocated to it.
    pub fn note_resources(&mut self, container: &str) {
        let allocated = self.allocated.get(container).cloned();
        self.runs.entry(container.to_owned()).or_default().resources = allocated;
    }

    /// Records that another run has to replace the latest one of a container.
    pub fn replace(&mut self, container: &str) {
        self.runs.entry(container.to_owned()).or_default().replaced = true;
    }

    /// Resets the notes for a new run of a container.
    pub(super) fn begin(&mut self, container: &str) {
        self.runs.remove(container);
    }

    /// Records the image with which the latest run of a container starts.
    pub(super) fn note_image(&mut self, container: &str, image: &str) {
        image.clone_into(&mut self.runs.entry(container.to_owned()).or_default().image);
    }

    /// Records that the latest run of a container has started since the last reboot.
    pub(super) fn note_started(&mut self, container: &str) {
        if let Some(run) = self.runs.get_mut(container) {
            run.outdated = false;
        }
    }

    /// Compares the image of a running container with the desired one. If they differ, the run is
    /// marked for replacement.
    pub(super) fn compare(&mut self, container: &str, image: &str) {
        if self.has_other_image(container, image) {
            self.replace(container);
        } else if self.image(container) != image {
            self.note_image(container, image);
        }
    }
}
