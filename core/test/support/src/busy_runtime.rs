//! A runtime for an application whose handlers can keep all its threads busy.

use quorate_seams::unstable::Spawner;
use std::sync::{Arc, Barrier};
use tokio::runtime::{Builder, Runtime};
use tokio::sync::mpsc;

const THREADS: usize = 2;

/// A runtime beside that of the test.
#[derive(Debug)]
pub struct BusyRuntime(Option<Runtime>);

/// The runtime runs no task until this is dropped.
#[derive(Debug)]
pub struct Blocked(Arc<Barrier>);

impl BusyRuntime {
    /// Starts its threads.
    pub fn start() -> Self {
        Self(Builder::new_multi_thread().worker_threads(THREADS).enable_all().build().ok())
    }

    /// Runs a future with this runtime as the current one, as the application's `main` would.
    pub async fn run<F: Future>(&self, future: F) -> F::Output {
        Spawner::from(self.0.as_ref().unwrap().handle().clone()).around(future).await
    }

    /// Returns once all its threads are blocked.
    pub async fn block(&self) -> Blocked {
        let release = Arc::new(Barrier::new(THREADS + 1));
        let (sender, mut blocked) = mpsc::unbounded_channel();
        for _ in 0..THREADS {
            let release = Arc::clone(&release);
            let sender = sender.clone();
            self.0.as_ref().unwrap().spawn(async move {
                sender.send(()).unwrap();
                release.wait();
            });
            blocked.recv().await;
        }
        Blocked(release)
    }
}

impl Drop for BusyRuntime {
    fn drop(&mut self) {
        // A runtime cannot be dropped within a task of another one.
        let runtime = self.0.take();
        std::thread::spawn(move || drop(runtime)).join().unwrap();
    }
}

impl Drop for Blocked {
    fn drop(&mut self) {
        self.0.wait();
    }
}
