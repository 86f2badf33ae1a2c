//! The simulation of `quorate-runtime` itself: an application that uses all its parts, under all faults.
//!
//! `make sim-runtime` runs it, and `docs/control-plane/simulation.md` describes the faults and the invariants.

mod counters;
mod jobs;
mod messages;
mod payments;
mod workloads;

pub use workloads::Platform;

use counters::{Counters, CountersService};
use jobs::{Jobs, JobsService};
use messages::{Messages, MessagesService};
use payments::Payments;
use quorate_runtime::{Instance, InstanceBuilder, Result};
use quorate_simulation::{Application, Fault, Process, Simulation};
use std::time::Duration;

/// Two releases of the application, with restores, partial failures, overload and all that operators do.
pub fn simulation() -> Simulation {
    Simulation::new(All::default)
        .releases(2)
        .with(Fault::Restore)
        .with(Fault::Restart)
        .with(Fault::Replace)
        .with(Fault::Scale)
        .with(Fault::StopAll)
        .with(Fault::StalledDisk)
        .with(Fault::OneWay)
        .with(Fault::LostLargePackets)
        .with(Fault::WrongClock)
        .with(Fault::Overload)
        .with(Fault::RejectedCalls)
        .duration(Duration::from_secs(20))
}

#[derive(Default)]
struct All {
    messages: Messages,
    jobs: Jobs,
    counters: Counters,
    payments: Payments,
    platform: Platform,
}

impl Application for All {
    type Service = (
        MessagesService,
        JobsService,
        CountersService,
        <Payments as Application>::Service,
        <Platform as Application>::Service,
    );

    fn configure(&self, builder: InstanceBuilder, process: &Process) -> InstanceBuilder {
        // With so short a history, watches that are cut off have to list again.
        let builder = builder.history(Duration::from_secs(8));
        let builder = self.payments.configure(self.counters.configure(builder, process), process);
        let builder = self.jobs.configure(self.messages.configure(builder, process), process);
        self.platform.configure(builder, process)
    }

    async fn start(&self, instance: &Instance, process: &Process) -> Result<Self::Service> {
        let messages = self.messages.start(instance, process).await?;
        let jobs = self.jobs.start(instance, process).await?;
        let counters = self.counters.start(instance, process).await?;
        let payments = self.payments.start(instance, process).await?;
        Ok((messages, jobs, counters, payments, self.platform.start(instance, process).await?))
    }

    async fn request(
        &self,
        (messages, jobs, counters, payments, platform): &Self::Service,
        process: &Process,
    ) -> Result<()> {
        // Fewer requests leave time for more seeds.
        process.sleep(Duration::from_millis(process.random(1000))).await;
        match process.random(12) {
            0 => self.jobs.request(jobs, process).await,
            1..4 => self.counters.request(counters, process).await,
            4 => self.platform.request(platform, process).await,
            5..8 => self.payments.request(payments, process).await,
            _ => self.messages.request(messages, process).await,
        }
    }

    async fn check(
        &self,
        (messages, jobs, counters, payments, platform): &Self::Service,
        process: &Process,
    ) -> Result<()> {
        self.platform.check(platform, process).await?;
        self.jobs.check(jobs, process).await?;
        self.payments.check(payments, process).await?;
        self.counters.check(counters, process).await?;
        self.messages.check(messages, process).await
    }

    fn restored(&self) {
        self.messages.restored();
        self.counters.restored();
        self.payments.restored();
    }
}

#[cfg(doctest)]
#[doc = include_str!("../../../../docs/control-plane/simulation.md")]
struct Manual;
