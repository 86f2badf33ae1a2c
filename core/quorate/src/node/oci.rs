//! Pods as containers of an OCI runtime.

use super::context::{ExecutorFactory, executor_factory};
use super::options::NodeOptions;
use crate::Error;
use quorate_oci::{OciExecutor, OciOptions};
use std::path::{Path, PathBuf};

/// The factory of each node's executor for one runtime.
pub(super) fn factory(mut options: OciOptions, shim: Option<PathBuf>) -> ExecutorFactory {
    options.shim = options.shim.or(shim);
    executor_factory(move |node| {
        let executor =
            OciExecutor::new(node.dir.join(options.handler), options.clone(), node.seams.clone());
        Ok(executor.map_err(|error| Error::node(&node.name, &error))?)
    })
}

impl NodeOptions {
    /// Adds the executors that have worked in this directory of a node and are not configured.
    pub(crate) fn add_former_oci(&mut self, dir: &Path) {
        for entry in dir.read_dir().into_iter().flatten().flatten() {
            if let Ok(handler) = entry.file_name().into_string()
                && !self.oci.contains_key(handler.as_str())
                && entry.path().join("containers").exists()
                && entry.path().join("shims").exists()
            {
                let mut options = OciOptions::default();
                // The link is missing or broken if the runtime has moved.
                options.runtime = entry.path().join("runtime").canonicalize().ok();
                options.handler = handler.leak();
                self.oci.insert(options.handler, options);
            }
        }
    }
}
