//! The threads on which instances run consensus, leases, deadlines and checks.
//!
//! Invariant: each runtime of the application has at most one system runtime, which ends with it. So no task of an
//! instance outlives `main`, and RocksDB is closed before the process exits.

use quorate_seams::spawn_detached;
use quorate_seams::sync::Mutex;
use quorate_seams::unstable::{Spawner, become_system_thread};
use std::future::pending;
use std::time::Duration;
use std::{io, thread};
use tokio::runtime::{Builder, Handle, Id, Runtime};
use tracing::subscriber::NoSubscriber;
use tracing::{Dispatch, dispatcher};

const MIN_THREADS: usize = 2;
const MAX_THREADS: usize = 8;
/// How long the end of the application's runtime waits for blocking work, such as a write to a disk that hangs.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(30);

/// By the id of the application's runtime.
static RUNTIMES: Mutex<Vec<(Id, Spawner)>> = Mutex::new(Vec::new());

/// The system runtime of the caller's runtime, which is started if necessary.
pub(super) fn get() -> io::Result<Spawner> {
    let application = Handle::current();
    let id = application.id();
    let mut runtimes = RUNTIMES.lock();
    if let Some((_, system)) = runtimes.iter().find(|(known, _)| *known == id) {
        return Ok(system.clone());
    }
    let runtime = build(application)?;
    let system = Spawner::from(runtime.handle().clone());
    runtimes.push((id, system.clone()));
    // A runtime that is shutting down drops the task, and thereby the owner, at once.
    drop(runtimes);
    let owner = Owner { application: id, runtime: Some(runtime) };
    spawn_detached(async move {
        let _owner = owner;
        pending::<()>().await;
    });
    Ok(system)
}

fn build(application: Handle) -> io::Result<Runtime> {
    let subscriber = dispatcher::get_default(Dispatch::clone);
    let prepare = move || {
        become_system_thread(&application);
        // A test may have set a subscriber only for its own thread.
        if dispatcher::get_default(Dispatch::is::<NoSubscriber>) && !subscriber.is::<NoSubscriber>()
        {
            std::mem::forget(dispatcher::set_default(&subscriber));
        }
    };
    let cores = thread::available_parallelism().map_or(0, usize::from);
    Builder::new_multi_thread()
        .worker_threads(cores.clamp(MIN_THREADS, MAX_THREADS))
        .thread_name("quorate")
        .on_thread_start(prepare)
        .enable_all()
        .build()
}

/// Lives in a task of the application's runtime.
struct Owner {
    application: Id,
    runtime: Option<Runtime>,
}

impl Drop for Owner {
    fn drop(&mut self) {
        RUNTIMES.lock().retain(|(id, _)| *id != self.application);
        let Some(runtime) = self.runtime.take() else { return };
        // tokio refuses to wait for a runtime on a thread of another one.
        drop(thread::spawn(move || runtime.shutdown_timeout(SHUTDOWN_TIMEOUT)).join());
    }
}
