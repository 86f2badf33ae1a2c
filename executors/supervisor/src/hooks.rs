//! Lifecycle hooks, which run right after the start of a container, and before it is stopped.
//!
//! Unstable: only for Quorate's own crates.

use crate::probe::{Connector, ProbeAction, Subject, execute};
use quorate_seams::SharedClock;
use quorate_types::ContextError;
use std::time::Duration;

/// What one hook does.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Hook {
    /// Runs a command in the container or sends a request. It has to succeed.
    Act(ProbeAction),
    /// Waits.
    Sleep(Duration),
}

/// The hooks of one container.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Hooks {
    /// Runs after the start. The container does not count as running until the hook succeeds. If
    /// the hook fails, the container is killed.
    pub post_start: Option<Hook>,
    /// Runs before SIGTERM, within the grace period. The container is stopped even if it fails.
    pub pre_stop: Option<Hook>,
}

impl Hook {
    /// Runs the hook without a timeout.
    ///
    /// # Errors
    /// Why it failed.
    #[doc(hidden)]
    pub async fn run(
        &self,
        gate: &dyn Connector,
        subject: &Subject,
        clock: &SharedClock,
    ) -> Result<(), ContextError> {
        match self {
            Self::Act(action) => execute(gate, action, subject, None).await.map(drop),
            Self::Sleep(time) => {
                clock.sleep(*time).await;
                Ok(())
            }
        }
    }
}
