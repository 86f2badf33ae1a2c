//! The status of an autoscaler.

use crate::objects::condition::{self, Condition};
use crate::objects::{edit, field};
use quorate_resources::{Change, Object, timestamp};
use quorate_seams::WallTime;
use serde_json::{Value, json};
use std::sync::Arc;

/// A status that is being built.
#[derive(Clone, Debug)]
pub(super) struct StatusBuilder {
    status: Value,
    now: String,
}

impl StatusBuilder {
    /// Starts with the fields that do not depend on metrics.
    pub(super) fn new(scaler: &Object, now: WallTime) -> Self {
        let before = field::status(scaler);
        let mut status = json!({ "currentReplicas": 0, "desiredReplicas": 0 });
        if let Some(time) = before.get("lastScaleTime") {
            status["lastScaleTime"] = time.clone();
        }
        if let Some(generation) = scaler.metadata.generation {
            status["observedGeneration"] = json!(generation);
        }
        status["conditions"] = condition::list(before).into();
        Self { status, now: timestamp::format(now) }
    }

    pub(super) fn able(&mut self, holds: bool, reason: &str, message: impl Into<String>) {
        Condition::new("AbleToScale", holds, reason, message).set_in(&mut self.status, &self.now);
    }

    pub(super) fn active(&mut self, holds: bool, reason: &str, message: impl Into<String>) {
        Condition::new("ScalingActive", holds, reason, message).set_in(&mut self.status, &self.now);
    }

    pub(super) fn limited(&mut self, holds: bool, reason: &str, message: impl Into<String>) {
        Condition::new("ScalingLimited", holds, reason, message)
            .set_in(&mut self.status, &self.now);
    }

    pub(super) fn metrics(&mut self, shown: Vec<Value>) {
        if !shown.is_empty() {
            self.status["currentMetrics"] = Value::Array(shown);
        }
    }

    pub(super) fn replicas(&mut self, current: i32, wanted: i32) {
        self.status["currentReplicas"] = json!(current);
        self.status["desiredReplicas"] = json!(wanted);
    }

    /// The status once the target has its new size.
    pub(super) fn rescaled(&self, now: WallTime, replicas: i32) -> Self {
        let mut done = self.clone();
        done.status["lastScaleTime"] = json!(timestamp::format(now));
        let able = "the HPA controller was able to update the target scale to";
        done.able(true, "SucceededRescale", format!("{able} {replicas}"));
        done
    }

    /// The write of the status, unless it is unchanged.
    pub(super) fn change(&self, scaler: &Arc<Object>) -> Option<Change> {
        edit::status(scaler, self.status.clone())
    }
}
