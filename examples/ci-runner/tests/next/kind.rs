//! `Build` in the next release: `timeoutSeconds` is new, `script` is now `commands`, and `trace` is gone.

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
#[serde(rename_all = "camelCase")]
pub(crate) struct BuildSpec {
    /// The team that pays for the build.
    #[schema(default = "default")]
    pub(crate) team: String,
    /// Commands for `sh`.
    #[schema(renamed_from = "script")]
    commands: String,
    #[schema(default = 600)]
    timeout_seconds: u32,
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
        let empty = FieldError::invalid("spec.commands", "must not be empty");
        if self.spec.commands.is_empty() { vec![empty] } else { Vec::new() }
    }

    /// The `spec` of its pod.
    pub(crate) fn pod_spec(&self) -> Value {
        let args = ["-ec", &self.spec.commands];
        let container = json!({ "name": "build", "image": "file:///bin/sh", "args": args });
        json!({ "restartPolicy": "Never", "activeDeadlineSeconds": self.spec.timeout_seconds, "containers": [container] })
    }
}
