//! Finds an instance for a job.

use super::choice::{Choice, by_load, has_labels};
use super::link::Link;
use super::reservations::{Permits, Reservations};
use super::wire::{Reply, Request};
use super::{JobServing, needs, session};
use crate::{Instance, InstanceInfo, Placement, Policy, Refusal, Result};
use futures::StreamExt;
use futures::future::join_all;
use quorate_executor::JobErrorKind::{Lost, Refused, Unavailable};
use quorate_executor::{JobError, JobSession, JobSpec, Runner, SharedExecutor};
use quorate_macros::async_impl;
use quorate_planner::unstable::too_little;
use quorate_seams::sync::Mutex;
use quorate_seams::{Backoff, Monotonic, SharedClock, timeout};
use quorate_store::Certainty;
use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Notify;

/// How many instances are asked for their load at a time.
const SAMPLE: usize = 4;
const LOAD_TIMEOUT: Duration = Duration::from_secs(2);
/// The time that an instance has to start a job, even if the search has used up the job's own.
const MIN_START_TIMEOUT: Duration = Duration::from_secs(1);
/// Between two searches, unless a job of this handle ends.
const BACKOFF: Backoff = Backoff { base: Duration::from_millis(10), limit: Duration::from_secs(1) };

/// Runs [jobs](quorate_executor::Job) on the instances that [`serve`](Self::serve) it. It is cheap to clone.
///
/// ```
/// use quorate_runtime::executor::{FnExecutor, Job};
/// use quorate_runtime::{Instance, Policy};
///
/// # #[tokio::main] async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// let instance = Instance::in_memory().start().await?;
/// let pool = instance.job_pool("checks", Policy::new()).await?;
/// let _serving = pool.serve(FnExecutor::new("function", |_call| async { Ok(7) }));
///
/// assert_eq!(Job::new("check").output(&pool).await?.status.code(), Some(7));
/// # Ok(()) }
/// ```
#[derive(Clone)]
pub struct JobPool {
    instance: Instance,
    link: Link,
    members: Placement<u64, ()>,
    /// It chooses the instances, and has a filter in place of its needs.
    policy: Policy<JobSpec>,
    /// The application's policy, for its needs.
    original: Arc<Policy<JobSpec>>,
    own: Arc<OwnJobs>,
}

/// The jobs of this handle and its clones. Reported loads lack those that are on their way.
#[derive(Default)]
struct OwnJobs {
    /// By instance.
    weights: Mutex<BTreeMap<String, u64>>,
    ended: Notify,
    reservations: Permits,
}

/// A job's part in [`OwnJobs`].
struct Claim {
    own: Arc<OwnJobs>,
    instance: String,
    weight: u64,
    has_started: bool,
}

/// An instance's answer to a job. Unless that has started, it has certainly not.
enum Offer {
    Started(JobSession),
    /// It has no room now, for this reason.
    Busy(Refusal),
    Unavailable(String),
    /// Another instance may be able to enforce its settings, or be of a later release.
    Refused(JobError),
}

/// # Jobs
impl Instance {
    /// Opens a pool of instances that run jobs for each other. Of the policy, the weight, the needs, the filters and the scores
    /// apply, to the jobs of this handle. The instance of a `Cluster` reaches no other: run jobs on the cluster instead.
    ///
    /// # Errors
    /// The name is invalid, or the store does not answer.
    #[quorate_macros::boxed]
    pub async fn job_pool(&self, name: &str, policy: Policy<JobSpec>) -> Result<JobPool> {
        let members = self.placement(&format!("jobs.{name}"), Policy::new()).await?;
        let network = self.backend()?.autopilot().map(quorate_embedded::Autopilot::network);
        let services = match &network {
            Some(network) => network.services().clone(),
            None => self.local_services(),
        };
        Ok(JobPool {
            instance: self.without_ownership(),
            link: Link { pool: name.to_owned(), services, network },
            members,
            policy: needs::as_filter(policy.clone().replicas(1).filter(has_labels)),
            original: Arc::new(policy),
            own: Arc::default(),
        })
    }
}

impl JobPool {
    /// Offers this instance, with an executor. A second call replaces the first.
    pub fn serve(&self, executor: SharedExecutor) -> JobServing {
        self.serve_all(vec![executor])
    }

    /// Like [`serve`](Self::serve), with several executors. The first runs the jobs that name no runtime class.
    pub fn serve_all(&self, executors: Vec<SharedExecutor>) -> JobServing {
        let member = self.members.serve(|_| async { Ok(()) });
        JobServing::start(self.instance.clone(), &self.link, executors, member)
    }

    /// The same pool, with only the instance of this name: the [owner](crate::Owner::name) of a shard, for example.
    #[must_use]
    pub fn on(&self, instance: &str) -> Self {
        let name = instance.to_owned();
        let is_named = move |_: &JobSpec, other: &InstanceInfo| {
            if other.name == name { Ok(()) } else { Err(Refusal::from("had another name")) }
        };
        Self { policy: self.policy.clone().filter(is_named), ..self.clone() }
    }

    /// Offers a job to each instance that may take it. The inner error says why none has.
    async fn search(
        &self,
        job: &JobSpec,
        deadline: Monotonic,
        reservations: &mut Reservations,
    ) -> Result<Result<JobSession, String>, JobError> {
        self.instance.backend().map_err(|error| JobError::new(Unavailable, error))?;
        let mut instances: Vec<_> = match self.members.loads() {
            Ok(loads) => loads.into_iter().map(|load| load.instance).collect(),
            Err(error) => return Ok(Err(error.to_string())),
        };
        instances.sort_by_cached_key(|_| self.instance.shared.settings.seams.random.next_u64());
        let mut choice = Choice::new(&self.policy, job);
        let mut full = Vec::new();
        while !instances.is_empty() {
            let sample: Vec<_> =
                (0..SAMPLE).map_while(|_| choice.take_best(&mut instances)).collect();
            let mut ranked = self.rank(sample, job, &mut choice).await;
            while let Some(instance) = choice.take_best(&mut ranked) {
                match self.offer(&instance, job, deadline, reservations.ticket).await? {
                    Offer::Started(session) => return Ok(Ok(session)),
                    Offer::Busy(reason) => {
                        choice.postpone(&reason.0);
                        full.push(instance);
                    }
                    Offer::Unavailable(reason) => choice.postpone(&reason),
                    Offer::Refused(error) => choice.reject(error),
                }
            }
        }
        let left = deadline - self.instance.clock().now();
        for instance in full {
            reservations.add(
                &self.link,
                &self.own.reservations,
                instance,
                (self.policy.weight_of(job), needs::of(&self.original, job)),
                left,
            );
        }
        choice.rejection().map_or_else(|| Ok(Err(choice.to_string())), Err)
    }

    /// Those of the instances that answer and have the job's executor in working order, the least loaded first.
    async fn rank(
        &self,
        instances: Vec<InstanceInfo>,
        job: &JobSpec,
        choice: &mut Choice<'_>,
    ) -> Vec<InstanceInfo> {
        let clock = self.instance.clock();
        let mut calls = Vec::new();
        for instance in &instances {
            let replies = self.link.call(instance, &Request::Load, &[]);
            calls.push(timeout(&*clock, LOAD_TIMEOUT, StreamExt::into_future(replies)));
        }
        let answers = join_all(calls).await;
        let own = self.own.weights.lock();
        let mut loads = Vec::new();
        for (instance, answer) in instances.into_iter().zip(answers) {
            let Some((Some(Ok((Reply::Load { weight, runtime_classes, unhealthy }, _))), _)) =
                answer
            else {
                choice.postpone("did not answer");
                continue;
            };
            if job.runtime_class.as_ref().is_some_and(|class| !runtime_classes.contains(class)) {
                choice.refuse("lacked the runtime class");
                continue;
            }
            let class = job.runtime_class.as_ref().or(runtime_classes.first());
            if let Some(problem) = class.and_then(|class| unhealthy.get(class)) {
                choice.postpone(&format!("had an unhealthy executor ({problem})"));
                continue;
            }
            let load = own.get(&instance.name).map_or(weight, |own| weight.max(*own));
            loads.push((instance, load));
        }
        by_load(loads)
    }

    /// After an error, the job must not be offered to another instance.
    async fn offer(
        &self,
        instance: &InstanceInfo,
        job: &JobSpec,
        deadline: Monotonic,
        ticket: u64,
    ) -> Result<Offer, JobError> {
        let weight = self.policy.weight_of(job);
        let needs = needs::of(&self.original, job);
        let mut claim = Claim::new(&self.own, &instance.name, weight);
        let mut job = Box::new(job.clone());
        job.start_timeout = MIN_START_TIMEOUT.max(deadline - self.instance.clock().now());
        let host_access = std::mem::take(&mut job.host_access);
        let mut replies = self.link.call(
            instance,
            &Request::Run { job, host_access, weight, ticket, needs },
            &[],
        );
        let name = &instance.name;
        match replies.next().await {
            Some(Ok((Reply::Started { id }, _))) => {
                claim.has_started = true;
                Ok(Offer::Started(session::new(
                    self.link.clone(),
                    instance.clone(),
                    id,
                    replies,
                    claim,
                )))
            }
            Some(Ok((Reply::Busy, _))) => Ok(Offer::Busy("had no room".into())),
            Some(Ok((Reply::Lacking { resource }, _))) => Ok(Offer::Busy(too_little(&resource))),
            Some(Ok((Reply::Failed { kind: Unavailable, reason }, _))) => {
                Ok(Offer::Unavailable(format!("could not start it ({reason})")))
            }
            Some(Ok((Reply::Failed { kind: Refused, reason }, _))) => {
                Ok(Offer::Refused(JobError::new(Refused, format!("instance {name}: {reason}"))))
            }
            Some(Ok((Reply::Failed { kind, reason }, _))) => {
                Err(JobError::new(kind, format!("instance {name}: {reason}")))
            }
            Some(Err(error)) if error.certainty() == Certainty::DefinitelyNot => {
                Ok(Offer::Unavailable(format!("could not be asked ({error})")))
            }
            Some(Err(error)) => Err(JobError::new(Lost, error)),
            other => {
                Err(JobError::new(Lost, format!("instance {name}: unexpected reply {other:?}")))
            }
        }
    }
}

#[async_impl]
impl Runner for JobPool {
    async fn launch(&self, job: &JobSpec) -> Result<JobSession, JobError> {
        let clock = self.instance.clock();
        let deadline = clock.now() + job.start_timeout;
        let mut reservations =
            Reservations::new(self.instance.shared.settings.seams.random.next_u64());
        let mut failures = 0_u32;
        loop {
            let reason = match self.search(job, deadline, &mut reservations).await? {
                Ok(session) => return Ok(session),
                Err(reason) => reason,
            };
            let left = deadline - clock.now();
            if left.is_zero() {
                let reason =
                    format!("pool {}, after {:?}: {reason}", self.link.pool, job.start_timeout);
                return Err(JobError::new(Unavailable, reason));
            }
            failures = failures.saturating_add(1);
            timeout(&*clock, left.min(BACKOFF.ceiling(failures)), self.own.ended.notified()).await;
        }
    }

    fn job_clock(&self) -> SharedClock {
        self.instance.clock()
    }
}

impl fmt::Debug for JobPool {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("JobPool").field(&self.link.pool).finish()
    }
}

impl Claim {
    fn new(own: &Arc<OwnJobs>, instance: &str, weight: u64) -> Self {
        let mut weights = own.weights.lock();
        let total = weights.entry(instance.to_owned()).or_default();
        *total = total.saturating_add(weight);
        Self { own: Arc::clone(own), instance: instance.to_owned(), weight, has_started: false }
    }
}

impl Drop for Claim {
    fn drop(&mut self) {
        let mut weights = self.own.weights.lock();
        match weights.get_mut(&self.instance) {
            Some(total) if *total > self.weight => *total -= self.weight,
            _ => {
                weights.remove(&self.instance);
            }
        }
        if self.has_started {
            self.own.ended.notify_one();
        }
    }
}
