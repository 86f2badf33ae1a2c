//! What an application tells the simulation.

use crate::Process;
use futures::FutureExt;
use futures::future::BoxFuture;
use quorate_runtime::{Instance, InstanceBuilder, Result};
use std::any::Any;
use std::sync::Arc;

/// A program under test, with its workload and its checks.
///
/// One value serves a whole run, and no crash touches it: keep there what clients have been told. What a process has in
/// memory belongs in [`Application::Service`]. A panic in any of these methods fails the run.
pub trait Application: Send + Sync + 'static {
    /// What one process keeps until it ends: its clients, and the guards of its tasks.
    type Service: Send + Sync + 'static;

    /// Adds machines, labels and the like. The builder has its directory, address, seeds, zone, voters and lease.
    fn configure(&self, builder: InstanceBuilder, _process: &Process) -> InstanceBuilder {
        builder
    }

    /// Does what `main` does once the instance has started. After an error, the process is restarted.
    fn start(
        &self,
        instance: &Instance,
        process: &Process,
    ) -> impl Future<Output = Result<Self::Service>> + Send;

    /// Makes one request, as a client would. Two clients in each process call it again and again while the faults
    /// last. Errors are expected, but a run in which no request succeeds fails.
    fn request(
        &self,
        _service: &Self::Service,
        _process: &Process,
    ) -> impl Future<Output = Result<()>> + Send {
        async { Ok(()) }
    }

    /// Checks the outcome in each process, once the faults and the requests have ended and everything is placed.
    /// Panic for what must never be. Return an error for what is not so *yet*, and the check is repeated.
    fn check(
        &self,
        _service: &Self::Service,
        _process: &Process,
    ) -> impl Future<Output = Result<()>> + Send {
        async { Ok(()) }
    }

    /// Called at a [restore](crate::Fault::Restore): any write that was acknowledged so far may be lost.
    fn restored(&self) {}
}

/// An [`Application::Service`].
pub(crate) type Service = dyn Any + Send + Sync;
type Call<'a, T> = BoxFuture<'a, Result<T>>;

/// An [`Application`] without its types, so that the simulation is compiled only once.
pub(crate) trait DynApplication: Send + Sync {
    fn configure(&self, builder: InstanceBuilder, process: &Process) -> InstanceBuilder;
    fn start<'a>(&'a self, instance: &'a Instance, process: &'a Process) -> Call<'a, Arc<Service>>;
    fn request<'a>(&'a self, service: &'a Service, process: &'a Process) -> Call<'a, ()>;
    fn check<'a>(&'a self, service: &'a Service, process: &'a Process) -> Call<'a, ()>;
    fn restored(&self);
}

impl<A: Application> DynApplication for A {
    fn configure(&self, builder: InstanceBuilder, process: &Process) -> InstanceBuilder {
        Application::configure(self, builder, process)
    }

    fn start<'a>(&'a self, instance: &'a Instance, process: &'a Process) -> Call<'a, Arc<Service>> {
        let started = Application::start(self, instance, process);
        started.map(|service| Ok(Arc::new(service?) as Arc<Service>)).boxed()
    }

    fn request<'a>(&'a self, service: &'a Service, process: &'a Process) -> Call<'a, ()> {
        Application::request(self, downcast(service), process).boxed()
    }

    fn check<'a>(&'a self, service: &'a Service, process: &'a Process) -> Call<'a, ()> {
        Application::check(self, downcast(service), process).boxed()
    }

    fn restored(&self) {
        Application::restored(self);
    }
}

fn downcast<S: 'static>(service: &Service) -> &S {
    service.downcast_ref().expect("the application's own `start` has returned it")
}
