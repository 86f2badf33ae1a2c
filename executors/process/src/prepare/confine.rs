//! Decides how a [confined](TaskConfig::confined) task is kept from its machine, and creates its directories.

use super::{identity, work_dir};
use crate::protocol::convert::unsupported;
use crate::protocol::launch::Launch;
use crate::protocol::private_root::PrivateRoot;
use crate::shared::HostFeatures;
use quorate_executor::{Error, TaskConfig, in_user_namespace};
use rustix::process::{getegid, geteuid};
use std::fs::{self, DirBuilder};
use std::os::unix::fs::{DirBuilderExt, PermissionsExt};

impl HostFeatures {
    /// Whether tasks can get users that nobody else has.
    pub(crate) fn has_identities(&self) -> bool {
        self.privileged && geteuid().is_root() && !in_user_namespace()
    }
}

/// Gives a task under root an identity of its own, unless it names a user.
pub(crate) fn assign_user(spec: &mut TaskConfig, features: &HostFeatures) -> Result<(), Error> {
    if features.has_identities() && spec.security.user.is_none() {
        let claimed = identity::claim(&spec.id.pod, &work_dir::path(spec));
        let id = claimed.map_err(|error| Error::io("claiming a user ID", error))?;
        spec.security.user = Some(id);
        spec.security.group.get_or_insert(id);
    }
    Ok(())
}

/// The root directory of a task, which may not exist yet.
pub(super) fn private_root(
    spec: &TaskConfig,
    features: &HostFeatures,
) -> Result<PrivateRoot, Error> {
    if spec.security.privileged {
        return Err(unsupported(
            "a privileged program that is confined; call `Job::unconfined`".to_owned(),
        ));
    }
    let changes_user = features.privileged && spec.security.user.is_some();
    if !changes_user && !features.confines_without_root {
        return Err(unsupported(
            "confining a program on this machine; call `Job::unconfined`".to_owned(),
        ));
    }
    let is_dynamic = spec.security.user.is_some_and(identity::is_dynamic);
    let mounts = spec.mounts.iter().map(|mount| mount.task_path.clone());
    Ok(PrivateRoot {
        own_user: (!changes_user).then(|| (geteuid().as_raw(), getegid().as_raw())),
        temp_dir: (!spec.security.read_only_root).then(|| spec.pod_dir.join("tmp")),
        mapped: if is_dynamic { mounts.collect() } else { Default::default() },
        devices: spec.devices.clone(),
    })
}

/// Takes the remaining privileges from a task, and gives it a home and a place for temporary files.
pub(crate) fn complete(launch: &mut Launch, spec: &TaskConfig) -> Result<(), Error> {
    let Some(root) = launch.private_root.clone() else { return Ok(()) };
    let security = &mut launch.security;
    security.no_new_privileges = true;
    if root.own_user.is_some() {
        // Its reaper has none to pass on.
        security.drop_capabilities.clear();
    } else if security.user == Some(0) {
        security.drop_capabilities.push("ALL".to_owned());
    }
    let home = work_dir::expose(launch, spec)?;
    if spec.env.iter().all(|(name, _)| name != "HOME") {
        launch.env.retain(|(name, _)| name != "HOME");
        launch.env.push(("HOME".to_owned(), home.to_string_lossy().into_owned()));
    }
    let Some(dir) = &root.temp_dir else { return Ok(()) };
    let made = DirBuilder::new().recursive(true).mode(0o700).create(dir);
    let made = made.and_then(|()| fs::set_permissions(dir, PermissionsExt::from_mode(0o1777)));
    made.map_err(|error| Error::io(format!("creating {}", dir.display()), error))
}
