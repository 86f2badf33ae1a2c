//! Pods as containers of an OCI runtime.

use super::NodeContext;
use super::options::NodeOptions;
use crate::Error;
use quorate_executor::SharedExecutor;
use quorate_oci::{Former, OciExecutor};
use std::path::Path;

impl NodeOptions {
    /// A node's executors: those that are configured, and former ones that still have pods.
    pub(super) fn oci_executors(&self, node: &NodeContext) -> Result<Vec<SharedExecutor>, Error> {
        let mut wanted = self.oci.clone();
        let mut with_pods = Vec::new();
        for Former { options, .. } in former(&node.dir)?.into_iter().filter(|it| it.has_pods) {
            with_pods.push(options.handler);
            wanted.entry(options.handler).or_insert_with(|| {
                tracing::warn!(
                    "the executor {} is not configured, but has pods: it stays, and pulls nothing",
                    options.handler
                );
                options
            });
        }
        let mut executors = Vec::<SharedExecutor>::new();
        for (handler, mut options) in wanted {
            options.shim = options.shim.or_else(|| self.shim.clone());
            let optional = options.optional;
            match OciExecutor::new(node.dir.join(handler), options, node.seams.clone()) {
                Ok(executor) => executors.push(executor),
                Err(error) if optional && with_pods.contains(&handler) => {
                    tracing::error!(node = node.name, %error, "containers may still run, but nothing looks after them");
                }
                Err(error) if optional => {
                    tracing::info!(node = node.name, %error, "pods cannot run as containers");
                }
                Err(error) => return Err(Error::node(&node.name, error)),
            }
        }
        Ok(executors)
    }

    /// Adds the executors that have worked in this directory of a node and are not configured.
    pub(crate) fn add_former_oci(&mut self, dir: &Path) -> Result<(), Error> {
        for Former { mut options, .. } in former(dir)? {
            // Stopping starts no container, so any runtime will do.
            options.runtime.take_if(|it| !it.exists());
            self.oci.entry(options.handler).or_insert(options);
        }
        Ok(())
    }
}

fn former(dir: &Path) -> Result<Vec<Former>, Error> {
    Former::find(dir).map_err(|source| Error::Io { path: dir.to_owned(), source })
}
