//! Runs a command in the namespaces of a cluster that has `--rootless`.

use crate::arguments::{Command, RestoreTarget};
use quorate::network::Rootless;
use quorate::{Error, Result};
use std::net::TcpListener;

/// The namespaces, and the port of the API in the machine's network.
pub(crate) struct Entered {
    namespaces: Rootless,
    api: Option<TcpListener>,
}

/// Enters them if the command or its data directory asks for that. The process must not have threads yet.
pub(crate) fn enter(command: &mut Command) -> Result<Option<Entered>> {
    let (dir, api) = match command {
        Command::Dev(dev) if dev.rootless => {
            let api = TcpListener::bind(dev.listen).map_err(|error| {
                Error::other(format!("cannot listen on {}: {error}", dev.listen))
            })?;
            dev.listen = api.local_addr()?;
            (&dev.common.data_dir, Some(api))
        }
        // A restore needs them only for the files of pods, and a new directory has none.
        Command::Restore {
            target: RestoreTarget::Dev(dev),
            in_place: true,
            dry_run: false,
            ..
        } if Rootless::was_used(&dev.common.data_dir) => (&dev.common.data_dir, None),
        Command::StopPods { data_dir, .. } if Rootless::was_used(data_dir) => (&*data_dir, None),
        Command::Uninstall(options) => match &options.data_dir {
            Some(dir) if Rootless::was_used(dir) => (dir, None),
            _ => return Ok(None),
        },
        _ => return Ok(None),
    };
    Ok(Some(Entered { namespaces: Rootless::enter(dir)?, api }))
}

/// Forwards the API, if there is one. Ends only with an error.
pub(crate) async fn serve(entered: Option<&mut Entered>) -> Result<()> {
    if let Some(Entered { namespaces, api }) = entered
        && let Some(api) = api.take()
    {
        if let Some(reason) = namespaces.egress_error() {
            tracing::warn!(target: "quorate", "pods and image pulls reach nothing outside the cluster: {reason}");
        }
        let address = api.local_addr()?;
        namespaces.forward(api, address).await?;
    }
    std::future::pending().await
}
