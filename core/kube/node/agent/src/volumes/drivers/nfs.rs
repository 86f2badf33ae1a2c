//! The driver of `nfs` volumes. As a kubelet does, it runs the machine's `mount.nfs`, which negotiates the version.

use crate::base::mount_table::MountTable;
use crate::csi::{NodePublishVolumeRequest, NodeUnpublishVolumeRequest, Result, VolumeDriver};
use crate::volumes::unmount_below;
use quorate_macros::async_impl;
use quorate_seams::{SharedClock, spawn_blocking, timeout};
use std::collections::BTreeMap;
use std::net::Ipv6Addr;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;
use std::{env, fs, io};
use tokio::process::Command;

/// No CSI driver can have this name.
pub(super) const NAME: &str = "kubernetes.io/nfs";
const EXPORT: &str = "export";
/// How long an unmount may wait for the server. The mount is out of reach before that begins.
const UNMOUNT_TIMEOUT: Duration = Duration::from_secs(5);

#[derive(Debug)]
pub(super) struct Nfs(pub(super) SharedClock);

/// The volume context for a directory of a server.
pub(super) fn context(server: &str, path: &str) -> BTreeMap<String, String> {
    let is_v6 = server.parse::<Ipv6Addr>().is_ok();
    let export = if is_v6 { format!("[{server}]:{path}") } else { format!("{server}:{path}") };
    [(EXPORT.to_owned(), export)].into()
}

fn helper() -> Result<PathBuf> {
    let path = env::var_os("PATH").unwrap_or_default();
    let dirs = env::split_paths(&path).chain(["/sbin", "/usr/sbin"].map(PathBuf::from));
    let found = dirs.map(|dir| dir.join("mount.nfs")).find(|it| it.is_absolute() && it.is_file());
    Ok(found.ok_or("this node has no mount.nfs: install nfs-common or nfs-utils")?)
}

/// Looks without touching the mount, whose server may be down.
fn is_mounted(target: &Path) -> io::Result<bool> {
    let parent = target.parent().unwrap_or(target).canonicalize()?;
    Ok(!MountTable::read()?.below(&parent).is_empty())
}

#[async_impl]
impl VolumeDriver for Nfs {
    fn name(&self) -> &str {
        NAME
    }

    async fn node_publish_volume(&self, request: NodePublishVolumeRequest) -> Result<()> {
        let target = &request.target_path;
        if is_mounted(target)? {
            return Ok(());
        }
        let export = request.volume_context.get(EXPORT).filter(|it| !it.starts_with('-'));
        let export = export.ok_or("the server is no host name or address")?;
        // Of two contrary options, the later counts. The pod is retried anyway, and must not start before its mount.
        let mut options = vec!["nosuid", "nodev", "retry=0"];
        options.extend(request.volume_capability.mount_flags.iter().map(String::as_str));
        options.extend(request.readonly.then_some("ro").into_iter().chain(["fg"]));
        fs::create_dir_all(target)?;
        let mut mount = Command::new(helper()?);
        mount.arg(export).arg(target).args(["-o", &options.join(",")]).stdin(Stdio::null());
        let output = mount.kill_on_drop(true).output().await?;
        if !output.status.success() || !is_mounted(target)? {
            return Err(
                format!("{export}: {}", String::from_utf8_lossy(&output.stderr).trim()).into()
            );
        }
        Ok(())
    }

    async fn node_unpublish_volume(&self, request: NodeUnpublishVolumeRequest) -> Result<()> {
        let target = request.target_path.clone();
        let unmounted = spawn_blocking(move || target.parent().map_or(Ok(()), unmount_below));
        timeout(&*self.0, UNMOUNT_TIMEOUT, unmounted).await.flatten().transpose()?;
        match is_mounted(&request.target_path)? {
            true => Err("the volume is still mounted".into()),
            false => Ok(()),
        }
    }
}
