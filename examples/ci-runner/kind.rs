//! The kind `Build`.

use quorate::prelude::*;
use quorate::serde_json::Value;
use serde::{Deserialize, Serialize};

/// One run of a script.
#[derive(Clone, Debug, Serialize, Deserialize, Kind)]
#[kind(group = "ci.example.dev", version = "v1", validate = Self::validate)]
#[kind(column(name = "Phase", path = ".status.phase"))]
pub(crate) struct Build {
    metadata: Metadata,
    pub(crate) spec: BuildSpec,
    #[serde(default)]
    pub(crate) status: BuildStatus,
}

#[derive(Clone, Debug, Serialize, Deserialize, Schema)]
pub(crate) struct BuildSpec {
    /// The team that pays for the build.
    #[schema(default = "default")]
    pub(crate) team: String,
    /// Commands for `sh`.
    script: String,
    /// Whether the log shows each command.
    trace: Option<bool>,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize, Schema)]
pub(crate) struct BuildStatus {
    pub(crate) phase: Phase,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize, Schema)]
pub(crate) enum Phase {
    #[default]
    Pending,
    Running,
    Succeeded,
    Failed,
}

impl Build {
    fn validate(&self, _old: Option<&Self>) -> Vec<FieldError> {
        let empty = FieldError::invalid("spec.script", "must not be empty");
        if self.spec.script.is_empty() { vec![empty] } else { Vec::new() }
    }

    /// The `spec` of its pod.
    pub(crate) fn pod_spec(&self) -> Value {
        let options = if self.spec.trace == Some(true) { "-exc" } else { "-ec" };
        let args = [options, &self.spec.script];
        let container = json!({ "name": "build", "image": "file:///bin/sh", "args": args });
        json!({ "restartPolicy": "Never", "containers": [container] })
    }
}
