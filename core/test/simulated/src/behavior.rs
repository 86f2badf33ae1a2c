//! What becomes of simulated pods.

use quorate_kinds::Pod;
use quorate_reconcile::Snapshot;
use quorate_resources::Object;
use serde_json::Value;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

/// What becomes of a pod once it is bound to a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PodBehavior {
    /// It never starts.
    Waits,
    /// It is ready at once and stays so.
    Runs,
    /// It runs for this long, then all of its containers end for good with this exit code.
    Ends {
        /// How long it runs, in whole seconds.
        after: Duration,
        /// Zero for success.
        code: i32,
    },
}

impl PodBehavior {
    /// The default: pods whose containers are not always restarted, such as those of jobs, succeed
    /// at once; all others run.
    #[must_use]
    pub fn usual(pod: &Pod) -> Self {
        Self::by_policy(pod.spec.as_ref().and_then(|spec| spec.restart_policy.as_deref()))
    }

    fn by_policy(restart: Option<&str>) -> Self {
        match restart {
            Some("Never" | "OnFailure") => Self::Ends { after: Duration::ZERO, code: 0 },
            _ => Self::Runs,
        }
    }
}

/// Decides what becomes of each pod.
#[derive(Clone, Default)]
pub(crate) enum PodBehaviors {
    /// [`PodBehavior::usual`], but without decoding the pod, because there may be very many.
    #[default]
    Usual,
    Chosen(Arc<dyn Fn(&Pod) -> PodBehavior + Send + Sync>),
}

impl PodBehaviors {
    pub(crate) fn of(&self, snapshot: &Snapshot, pod: &Object) -> PodBehavior {
        match self {
            Self::Usual => {
                PodBehavior::by_policy(pod.pointer("/spec/restartPolicy").and_then(Value::as_str))
            }
            Self::Chosen(choose) => {
                snapshot.get::<Pod>(&pod.key()).map_or(PodBehavior::Waits, |pod| choose(&pod))
            }
        }
    }
}

impl fmt::Debug for PodBehaviors {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Usual => "usual",
            Self::Chosen(_) => "chosen",
        })
    }
}
