//! What the factory of an executor learns about its node.

use crate::Error;
use futures::FutureExt;
use futures::future::{BoxFuture, ready};
use quorate_executor::SharedExecutor;
use quorate_seams::Seams;
use quorate_store::SharedStore;
use std::net::Ipv4Addr;
use std::path::PathBuf;
use std::sync::Arc;

/// The node that an executor is created for.
#[derive(Clone, Debug)]
pub struct NodeContext {
    /// Name of the node.
    pub name: String,
    /// Directory for the executor's files, separate for each node.
    pub dir: PathBuf,
    /// Address of the node. With default ranges, the cluster's pods and Services have others in the same /16.
    pub address: Ipv4Addr,
    /// The store, if the node shares a process with it.
    pub store: Option<SharedStore>,
    /// Clock, randomness and disk of the cluster.
    pub seams: Seams,
}

/// Creates one executor for each node.
pub(crate) type ExecutorFactory =
    Arc<dyn Fn(NodeContext) -> BoxFuture<'static, Result<SharedExecutor, Error>> + Send + Sync>;

/// A factory of executors that need no async code to be created.
pub(crate) fn executor_factory(
    make: impl Fn(&NodeContext) -> Result<SharedExecutor, Error> + Send + Sync + 'static,
) -> ExecutorFactory {
    Arc::new(move |context| ready(make(&context)).boxed())
}
