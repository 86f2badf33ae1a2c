//! Pods as plain processes.

use super::paths;
use crate::Error;
use crate::node::ExecutorFactory;
use std::path::PathBuf;

/// Settings of process pods.
#[derive(Clone, Debug, Default)]
pub(crate) struct ProcessPods {
    /// The directory of local images, which are named `name:tag`.
    pub(crate) images: Option<PathBuf>,
    /// The shim program, if one was configured.
    pub(crate) shim: Option<PathBuf>,
    /// Whether nodes run without this executor.
    left_out: bool,
}

impl ProcessPods {
    /// Fails if the shim cannot be used, unless nodes have other executors: then process pods are disabled, which is
    /// logged.
    pub(crate) async fn check(&mut self, others: bool) -> Result<(), Error> {
        paths::warn_of_missing("images", &self.images);
        match self.check_shim().await {
            Err(error) if others => {
                tracing::warn!(%error, "pods cannot run as processes");
                self.left_out = true;
                Ok(())
            }
            checked => checked,
        }
    }
}

#[cfg(feature = "process")]
impl ProcessPods {
    fn command(&self) -> quorate_process::ShimCommand {
        use quorate_process::ShimCommand;
        self.shim.clone().map_or_else(ShimCommand::beside, ShimCommand::Program)
    }

    async fn check_shim(&self) -> Result<(), Error> {
        let command = self.command();
        let checked = quorate_seams::spawn_blocking(move || command.check()).await;
        let reason = match checked {
            Some(Ok(())) => return Ok(()),
            Some(Err(quorate_executor::Error::Unreachable { reason, .. })) => reason,
            Some(Err(error)) => error.to_string(),
            None => "looking for quorate-shim panicked; see the log".to_owned(),
        };
        Err(Error::Builder { field: "agents", reason })
    }

    /// The factory of each node's process executor.
    pub(crate) fn executor(&self) -> Option<ExecutorFactory> {
        use crate::NodeContext;
        use quorate_process::{ProcessExecutor, ProcessOptions};
        let pods = self.clone();
        (!self.left_out).then(|| {
            crate::node::executor_factory(move |context: &NodeContext| {
                let mut options = ProcessOptions::new(context.dir.join("process"));
                options.images.clone_from(&pods.images);
                options.blobs = context
                    .store
                    .clone()
                    .map(|store| std::sync::Arc::new(crate::BlobStore::new(store)) as _);
                options.shim = pods.command();
                let executor = ProcessExecutor::new(options, context.seams.clone());
                let failed = |error: quorate_executor::Error| Error::Node {
                    node: context.name.clone(),
                    reason: error.to_string(),
                };
                Ok(executor.map_err(failed)?)
            })
        })
    }
}

#[cfg(not(feature = "process"))]
impl ProcessPods {
    #[allow(clippy::unused_async, reason = "with the feature a program is asked")]
    async fn check_shim(&self) -> Result<(), Error> {
        Ok(())
    }

    pub(crate) fn executor(&self) -> Option<ExecutorFactory> {
        None
    }
}
