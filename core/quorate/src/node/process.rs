//! Pods as plain processes.

use super::context::{ExecutorFactory, executor_factory};
use crate::Error;
use crate::blobs::BlobSource;
use quorate_process::{ProcessExecutor, ProcessOptions, ShimCommand};
use std::path::PathBuf;

pub(super) fn command(shim: Option<PathBuf>) -> ShimCommand {
    shim.map_or_else(ShimCommand::beside, ShimCommand::Program)
}

/// Why the configured shim, or else the default one, cannot be used.
pub(super) async fn shim_fault(shim: Option<PathBuf>) -> Option<String> {
    let command = command(shim);
    let checked = quorate_seams::spawn_blocking(move || command.check()).await;
    Some(match checked {
        Some(Ok(())) => return None,
        Some(Err(quorate_executor::Error::Unreachable { reason, .. })) => reason,
        Some(Err(error)) => error.to_string(),
        None => "looking for quorate-shim panicked; see the log".to_owned(),
    })
}

/// The factory of each node's process executor.
pub(super) fn factory(
    images: Option<PathBuf>,
    shim: Option<PathBuf>,
    blobs: BlobSource,
) -> ExecutorFactory {
    executor_factory(move |context| {
        let mut options = ProcessOptions::new(context.dir.join("process"));
        options.images.clone_from(&images);
        options.blobs = blobs.of(context);
        options.shim = command(shim.clone());
        let executor = ProcessExecutor::new(options, context.seams.clone());
        Ok(executor.map_err(|error| Error::node(&context.name, error))?)
    })
}
