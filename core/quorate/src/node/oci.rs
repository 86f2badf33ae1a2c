//! Pods as containers of an OCI runtime.

use super::context::{ExecutorFactory, executor_factory};
use crate::Error;
use quorate_oci::{OciExecutor, OciOptions};
use std::path::PathBuf;

/// The factory of each node's executor for one runtime.
pub(super) fn factory(mut options: OciOptions, shim: Option<PathBuf>) -> ExecutorFactory {
    options.shim = options.shim.or(shim);
    executor_factory(move |node| {
        let executor =
            OciExecutor::new(node.dir.join(options.handler), options.clone(), node.seams.clone());
        Ok(executor.map_err(|error| Error::node(&node.name, &error))?)
    })
}
