//! Notifies systemd about the state of a service with `Type=notify`; without a notification,
//! systemd stops it after a timeout.

use quorate_seams::unstable::notify_service_manager;

/// Sends `READY=1` or `STOPPING=1` if systemd listens.
pub(crate) fn notify(state: &str) {
    match notify_service_manager(state) {
        Ok(true) => tracing::info!("notified init daemon: {state}"),
        Ok(false) => {}
        Err(error) => tracing::error!(%error, "failed to notify init daemon: {state}"),
    }
}
