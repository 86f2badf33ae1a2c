//! Threads that serve client connections, one for each processor.
//!
//! A connection stays on its thread, and so do the connections to pods that carry its requests. Each thread polls its
//! own sockets: no event waits until another thread has time for it, and no thread is woken to help.

use crate::forward::Forwarder;
use crate::pool::{Pool, Tasks};
use hyper::rt::Executor;
use quorate_network::Dialer;
use quorate_seams::{Seams, Thread};
use std::future::Future;
use std::io;
use std::num::NonZero;
use std::sync::Arc;
use std::thread::available_parallelism;
use tokio::net::TcpStream;
use tokio::runtime::{Builder, Handle};
use tokio::sync::{OnceCell, oneshot};

/// All threads. They start with the first connection.
#[derive(Debug)]
pub(crate) struct Workers {
    all: OnceCell<Vec<Arc<Worker>>>,
    seams: Seams,
    connections: Tasks,
    dialer: Arc<Dialer>,
}

/// One thread. Each of its connections holds a reference.
#[derive(Debug)]
pub(crate) struct Worker {
    pub(crate) forwarder: Forwarder,
    runtime: Handle,
    /// Dropping this ends the thread.
    _running: Option<oneshot::Sender<()>>,
}

impl Workers {
    pub(crate) fn new(seams: Seams, connections: Tasks, dialer: Arc<Dialer>) -> Self {
        Self { all: OnceCell::new(), seams, connections, dialer }
    }

    /// The thread with the fewest connections.
    pub(crate) async fn least_busy(&self) -> Arc<Worker> {
        let all = self.all.get_or_init(|| self.start()).await;
        let least = all.iter().min_by_key(|worker| Arc::strong_count(worker));
        // If no thread could be started, the runtime of the program serves the connection.
        least.map_or_else(|| self.worker(Handle::current(), None), Arc::clone)
    }

    async fn start(&self) -> Vec<Arc<Worker>> {
        let mut all = Vec::new();
        for _ in 0..available_parallelism().map_or(1, NonZero::get) {
            match start_thread().await {
                Ok((runtime, running)) => all.push(self.worker(runtime, Some(running))),
                Err(error) => tracing::warn!(%error, "cannot start a worker thread"),
            }
        }
        all
    }

    fn worker(&self, runtime: Handle, running: Option<oneshot::Sender<()>>) -> Arc<Worker> {
        let (seams, tasks) = (self.seams.clone(), self.connections.clone());
        let pool = Pool::new(Arc::clone(&seams.clock), tasks.clone(), Arc::clone(&self.dialer));
        let forwarder = Forwarder { pool, seams, upgraded: tasks };
        Arc::new(Worker { forwarder, runtime, _running: running })
    }
}

impl Worker {
    /// Serves a connection on this thread.
    pub(crate) fn serve<F>(
        &self,
        stream: TcpStream,
        tasks: &Tasks,
        serve: impl FnOnce(TcpStream) -> F,
    ) -> io::Result<()>
    where
        F: Future<Output = ()> + Send + 'static,
    {
        let stream = stream.into_std()?;
        let _inside = self.runtime.enter();
        tasks.execute(serve(TcpStream::from_std(stream)?));
        Ok(())
    }
}

/// Starts a thread that runs tasks until the sender is dropped.
async fn start_thread() -> io::Result<(Handle, oneshot::Sender<()>)> {
    let (tell, told) = oneshot::channel();
    let (running, ended) = oneshot::channel();
    Thread::start("ingress", async move {
        let runtime = Builder::new_current_thread().enable_all().build();
        let handle = runtime.as_ref().map(|runtime| runtime.handle().clone());
        // The receiver is gone if the proxy was dropped meanwhile.
        let _ = tell.send(handle.map_err(|error| io::Error::from(error.kind())));
        if let Ok(runtime) = runtime {
            // Nothing is ever sent: this ends when the sender is dropped.
            let _: Result<(), _> = runtime.block_on(ended);
        }
    })?;
    Ok((told.await.map_err(io::Error::other)??, running))
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_seams::TaskSet;

    #[tokio::test]
    async fn connections_are_spread_over_threads_which_end_with_them() {
        let dialer = Arc::new(Dialer::new(Seams::system().clock));
        let workers = Workers::new(Seams::system(), Tasks::of(&Arc::new(TaskSet::new())), dialer);
        let count = available_parallelism().unwrap().get();
        let mut connected = Vec::new();
        for _ in 0..3 * count {
            connected.push(workers.least_busy().await);
        }
        // One reference of its own, and those of three connections.
        assert!(connected.iter().all(|worker| Arc::strong_count(worker) == 4));
        let (held, ended) = oneshot::channel::<()>();
        connected[0].runtime.spawn(async move {
            let _held = held;
            std::future::pending::<()>().await;
        });
        drop((workers, connected));
        assert!(ended.await.is_err(), "the task ends with its thread");
    }
}
