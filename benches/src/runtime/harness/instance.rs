//! What the processes of several scenarios do alike.

use quorate_runtime::Instance;
use serde::{Deserialize, Serialize};

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Role {
    Leader,
    Voter,
    Other,
}

impl Role {
    pub(crate) fn of(instance: &Instance) -> Self {
        if instance.is_leader() {
            Self::Leader
        } else if instance.is_voter() {
            Self::Voter
        } else {
            Self::Other
        }
    }
}

/// Logs to standard error if `RUST_LOG` is set.
pub(crate) fn log_if_asked() {
    if std::env::var_os("RUST_LOG").is_some() {
        let filter = tracing_subscriber::EnvFilter::from_default_env();
        tracing_subscriber::fmt().with_env_filter(filter).with_writer(std::io::stderr).init();
    }
}
