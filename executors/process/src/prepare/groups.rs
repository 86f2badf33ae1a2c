//! Gives a task the groups that its user has on this machine, as systemd's `User=` does.

use crate::os::accounts::groups_of;
use crate::protocol::launch::Launch;
use quorate_executor::{Error, TaskConfig, in_user_namespace};
use quorate_seams::spawn_blocking;
use std::io;

pub(crate) async fn add(launch: &mut Launch, spec: &TaskConfig) -> Result<(), Error> {
    let security = &mut launch.security;
    let Some(user) = security.user else { return Ok(()) };
    // An isolated task has no rights on its machine. In a user namespace, the machine's numbers stand for other groups.
    if spec.isolated || in_user_namespace() || super::identity::is_dynamic(user) {
        return Ok(());
    }
    let primary = security.group;
    let found = spawn_blocking(move || groups_of(user, primary)).await;
    let found = found.unwrap_or_else(|| Err(io::ErrorKind::Interrupted.into()));
    let found = found.map_err(|error| Error::io(format!("looking up user {user}"), error))?;
    let Some(groups) = found else { return Ok(()) };
    security.group = Some(groups.primary);
    if !spec.strict_groups {
        security.groups.extend(groups.supplementary);
        security.groups.sort_unstable();
        security.groups.dedup();
    }
    Ok(())
}
