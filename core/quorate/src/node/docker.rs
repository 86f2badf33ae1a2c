//! Pods as containers of a Docker Engine.

use super::context::{ExecutorFactory, NodeContext};
use crate::Error;
use futures::FutureExt;
use quorate_docker::{DockerExecutor, DockerOptions, engine_name};
use quorate_executor::SharedExecutor;
use std::path::{Path, PathBuf, absolute};
use std::sync::Arc;

/// The factory of each node's Docker executor. The executor keeps its records in `docker/` of the data directory.
pub(super) fn factory(socket: Option<&Path>, data_dir: Option<&Path>) -> Option<ExecutorFactory> {
    let (socket, data_dir) = (socket?.to_owned(), data_dir?.to_owned());
    Some(Arc::new(move |context| connect(socket.clone(), data_dir.clone(), context).boxed()))
}

async fn connect(
    socket: PathBuf,
    data_dir: PathBuf,
    node: NodeContext,
) -> Result<SharedExecutor, Error> {
    let name = engine_name(&data_dir, &node.name, &node.seams.disk);
    let name = name.map_err(|source| Error::Io { path: data_dir.clone(), source })?;
    let dir = absolute(&data_dir).unwrap_or(data_dir).join("docker").join(&node.name);
    let mut options = DockerOptions::new(name, dir);
    options.socket = socket;
    let executor = DockerExecutor::connect(options, node.seams.clone()).await;
    Ok(executor.map_err(|error| Error::node(&node.name, error))?)
}
