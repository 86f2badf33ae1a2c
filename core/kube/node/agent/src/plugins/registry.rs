//! Plugins that announce themselves by a socket in `plugins_registry`.

use super::{Plugins, TIMEOUT, call, csi, device, messages};
use crate::base::error::BoxError;
use crate::csi::VolumeDriver;
use crate::volumes::Drivers;
use quorate_reconcile::Backoff;
use quorate_seams::{spawn, timeout};
use std::collections::{BTreeMap, BTreeSet};
use std::os::unix::fs::{FileTypeExt, MetadataExt};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

const SCAN_INTERVAL: Duration = Duration::from_secs(1);
const RETRY: Backoff = Backoff { base: Duration::from_millis(500), limit: Duration::from_secs(60) };

messages! {
    PluginInfo {
        #[prost(string, tag = "1")] kind: String,
        #[prost(string, tag = "2")] name: String,
        #[prost(string, tag = "3")] endpoint: String,
        #[prost(string, repeated, tag = "4")] supported_versions: Vec<String>,
    }
    RegistrationStatus {
        #[prost(bool, tag = "1")] plugin_registered: bool,
        #[prost(string, tag = "2")] error: String,
    }
}

/// A CSI driver, which is registered for as long as this exists.
struct Registered(Arc<Drivers>, Arc<dyn VolumeDriver>);

impl Drop for Registered {
    fn drop(&mut self) {
        self.0.deregister(&self.1);
    }
}

/// Registers the plugin behind each new socket, until the future is dropped.
pub(super) async fn watch(plugins: &Arc<Plugins>) {
    let mut known = BTreeMap::new();
    loop {
        let found = sockets(&plugins.root.join("plugins_registry"));
        known.retain(|socket, _| found.contains(socket));
        for socket in found {
            known
                .entry(socket)
                .or_insert_with_key(|(path, _)| spawn(keep(plugins.clone(), path.clone())));
        }
        plugins.node.seams.clock.tick(SCAN_INTERVAL).await;
    }
}

/// Each with the time at which it was made, because a plugin that restarts uses the same path.
fn sockets(dir: &Path) -> BTreeSet<(PathBuf, (i64, i64))> {
    let entries = dir.read_dir().into_iter().flatten().flatten();
    let found = entries.filter_map(|entry| {
        let file = entry.metadata().ok().filter(|it| it.file_type().is_socket())?;
        Some((entry.path(), (file.mtime(), file.mtime_nsec())))
    });
    found.collect()
}

async fn keep(plugins: Arc<Plugins>, socket: PathBuf) {
    let clock = &*plugins.node.seams.clock;
    for failures in 1.. {
        match timeout(clock, TIMEOUT, register(&plugins, &socket))
            .await
            .unwrap_or_else(|| Err("no answer".into()))
        {
            Ok(_registered) => std::future::pending().await,
            // A socket may be left over from a plugin that is gone.
            Err(error) if failures < 4 => {
                tracing::warn!(socket = %socket.display(), %error, "cannot register a plugin");
            }
            Err(_) => {}
        }
        clock.sleep(RETRY.ceiling(failures)).await;
    }
}

async fn register(plugins: &Plugins, socket: &Path) -> Result<Option<Registered>, BoxError> {
    let info: PluginInfo = call(socket, "pluginregistration.Registration/GetInfo", ()).await?;
    let outcome = add(plugins, socket, &info).await;
    let error = outcome.as_ref().err().map(ToString::to_string).unwrap_or_default();
    let status = RegistrationStatus { plugin_registered: outcome.is_ok(), error };
    let notified =
        call::<()>(socket, "pluginregistration.Registration/NotifyRegistrationStatus", status)
            .await;
    outcome.and_then(|registered| notified.map(|()| registered))
}

async fn add(
    plugins: &Plugins,
    socket: &Path,
    info: &PluginInfo,
) -> Result<Option<Registered>, BoxError> {
    let PluginInfo { kind, name, endpoint, supported_versions: versions } = info;
    let endpoint = if endpoint.is_empty() {
        socket
    } else {
        Path::new(endpoint.trim_start_matches("unix://"))
    };
    match kind.as_str() {
        "CSIPlugin" if versions.iter().any(|it| it.trim_start_matches('v').starts_with("1.")) => {
            let driver = csi::register(plugins, name, endpoint).await?;
            Ok(Some(Registered(plugins.drivers.clone(), driver)))
        }
        "DevicePlugin" if versions.iter().any(|it| it == device::VERSION) => {
            device::register(plugins, name, endpoint).map(|()| None)
        }
        _ => Err(format!("a {kind} with the versions {versions:?} is not supported").into()),
    }
}
