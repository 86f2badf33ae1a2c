//! Gives a container the devices that its instance has assigned to it.

use quorate_executor::cdi::Edits;
use quorate_executor::{Error, TaskConfig};
use quorate_seams::spawn_blocking;
use std::io;

/// Adds what the CDI specs say to the task. If they have hooks, which no request can carry, it returns the devices
/// instead, for the engine to look them up.
pub(crate) async fn resolve(spec: &mut TaskConfig) -> Result<Vec<String>, Error> {
    if spec.cdi_devices.is_empty() {
        return Ok(Vec::new());
    }
    let own = spec.clone();
    let found = spawn_blocking(move || Edits::of(&own)).await;
    let edits = found
        .ok_or_else(|| Error::io("reading CDI specs", io::ErrorKind::Interrupted.into()))??;
    if edits.hooks.is_empty() {
        edits.apply(spec);
        return Ok(Vec::new());
    }
    Edits::default().apply(spec);
    Ok(spec.cdi_devices.clone())
}
