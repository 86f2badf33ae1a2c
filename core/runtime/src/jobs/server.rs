//! Runs the jobs of other instances.

use super::admission::{Admission, Reservation};
use super::health::Watched;
use super::link::Link;
use super::needs;
use super::relay::relay;
use super::wire::{Reply, Request, decode_request};
use crate::{Instance, Serving, StopGuard};
use bytes::Bytes;
use futures::future::{join, join_all};
use futures::stream::{self, BoxStream};
use futures::{FutureExt, SinkExt, StreamExt};
use quorate_embedded::remote::Registration;
use quorate_executor::unstable::{Controller, JobOwner};
use quorate_executor::{
    Error, ExecInput, JobControl, JobErrorKind, JobSession, JobSpec, SharedExecutor,
};
use quorate_planner::unstable::Amounts;
use quorate_seams::sync::Mutex;
use quorate_seams::unstable::Spawner;
use quorate_seams::{Backoff, Task, spawn, spawn_detached, timeout};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::mpsc;

/// How long a job keeps its room after it has been killed, unless its executor confirms its end.
const KILL_TIMEOUT: Duration = Duration::from_secs(30);
/// Between two attempts to remove the jobs that a crash has left.
const REMOVAL_BACKOFF: Backoff =
    Backoff { base: Duration::from_secs(1), limit: Duration::from_secs(60) };

/// The instance runs the jobs of a pool until this is dropped. Those that still run are then killed.
#[derive(Debug)]
#[must_use = "the instance stops serving when this is dropped: bind it with `let _serving = ..`"]
pub struct JobServing {
    _member: Serving,
    _service: Registration,
    _upkeep: Task<()>,
}

impl JobServing {
    pub(super) fn start(
        instance: Instance,
        link: &Link,
        executors: Vec<SharedExecutor>,
        member: Serving,
    ) -> Self {
        let name = link.service_of(instance.name());
        let server = Arc::new(Server {
            instance,
            owner: JobOwner::new(&name),
            executors: executors.into_iter().map(Watched::new).collect(),
            admission: Mutex::default(),
            started: Mutex::default(),
        });
        Self {
            _member: member,
            _upkeep: spawn(Arc::clone(&server).upkeep()),
            _service: link.services.insert(&name, move |request| {
                // What an executor spawns, such as a function's task, must not hold up the port.
                let application = Spawner::application();
                let mut replies = server.clone().answer(request);
                stream::poll_fn(move |cx| application.during(|| replies.poll_next_unpin(cx)))
                    .boxed()
            }),
        }
    }
}

struct Server {
    instance: Instance,
    owner: JobOwner,
    executors: Vec<Watched>,
    admission: Mutex<Admission>,
    started: Mutex<BTreeMap<u64, Started>>,
}

struct Started {
    input: Arc<tokio::sync::Mutex<ExecInput>>,
    control: Option<Controller>,
}

/// Frees a job's room when it is dropped.
struct Admitted {
    server: Arc<Server>,
    id: u64,
    resources: quorate_placement::unstable::Reservation,
    _stop: StopGuard,
}

impl Drop for Admitted {
    fn drop(&mut self) {
        self.server.admission.lock().release(self.id);
        self.server.started.lock().remove(&self.id);
    }
}

/// Cancels a reservation when it is dropped.
struct Reserved(Arc<Server>, Reservation);

impl Drop for Reserved {
    fn drop(&mut self) {
        self.0.admission.lock().cancel(&self.1);
    }
}

impl Server {
    /// Checks the executors, and removes the jobs that a crash of this instance has left.
    async fn upkeep(self: Arc<Self>) {
        let clock = self.instance.clock();
        let executors: Vec<_> = self.executors.iter().map(|it| it.executor.clone()).collect();
        let removal = async {
            let mut failures = 0_u32;
            while let Err(error) = self.owner.remove_abandoned(&executors).await {
                tracing::info!(%error, "cannot yet look for the jobs of an earlier run");
                failures = failures.saturating_add(1);
                clock.sleep(REMOVAL_BACKOFF.ceiling(failures)).await;
            }
        };
        let checks = join_all(self.executors.iter().map(|it| it.watch(&*clock)));
        tokio::select! {
            biased;
            _ = self.instance.stopped() => {}
            _ = join(checks, removal) => {}
        }
    }

    fn answer(self: Arc<Self>, request: Bytes) -> BoxStream<'static, Bytes> {
        let stopped = self.instance.stopped();
        let reply = match decode_request(request) {
            Ok((Request::Load, _)) => return only(&self.load()),
            Ok((Request::Run { mut job, host_access, weight, ticket, needs }, _)) => {
                job.host_access = host_access;
                return self
                    .run(*job, weight, ticket, needs)
                    .flatten_stream()
                    .take_until(stopped)
                    .boxed();
            }
            Ok((Request::Reserve { ticket, weight, needs, limit }, _)) => {
                return stream::pending()
                    .take_until(self.reserve(Reservation { ticket, weight, needs }, limit))
                    .boxed();
            }
            Ok((Request::Input { id }, bytes)) => self.write(id, bytes).boxed(),
            Ok((Request::Control { id, control }, _)) => self.control(id, control).boxed(),
            Err(reason) => {
                return only(&Reply::Failed { kind: JobErrorKind::Refused, reason });
            }
        };
        reply.map(|reply| reply.with(&[])).into_stream().boxed()
    }

    fn load(&self) -> Reply {
        let class = |it: &Watched| it.executor.kind().to_owned();
        Reply::Load {
            weight: self.admission.lock().load(),
            runtime_classes: self.executors.iter().map(class).collect(),
            unhealthy: self
                .executors
                .iter()
                .filter_map(|it| Some((class(it), it.problem()?)))
                .collect(),
        }
    }

    async fn reserve(self: Arc<Self>, reservation: Reservation, limit: Duration) {
        if self.admission.lock().reserve(reservation.clone(), &self.instance.info()) {
            let reserved = Reserved(self, reservation);
            reserved.0.instance.clock().sleep(limit).await;
        }
    }

    async fn run(
        self: Arc<Self>,
        mut job: JobSpec,
        weight: u64,
        ticket: u64,
        needs: Amounts,
    ) -> BoxStream<'static, Bytes> {
        let has_class = |it: &&Watched| {
            job.runtime_class.as_deref().is_none_or(|class| class == it.executor.kind())
        };
        let watched = self.executors.iter().find(has_class).filter(|it| it.problem().is_none());
        let Some(watched) = watched else { return only(&Reply::Busy) };
        let admitted = match self.admit(weight, &needs, ticket) {
            Ok(admitted) => admitted,
            Err(Some(resource)) => return only(&Reply::Lacking { resource }),
            Err(None) => return only(&Reply::Busy),
        };
        job.assign(Vec::new(), &admitted.resources.devices_of_all_resources());
        let JobSession { input, events, cleanup, control, .. } =
            match self.owner.launch(&watched.executor, &job).await {
                Ok(session) => session,
                Err(error) => {
                    if error.kind() == JobErrorKind::Unavailable {
                        watched.suspect();
                    }
                    return only(&Reply::Failed {
                        kind: error.kind(),
                        reason: error.reason().to_string(),
                    });
                }
            };
        let id = admitted.id;
        self.started.lock().insert(id, Started { input: Arc::new(input.into()), control });
        let (replies, mut received) = mpsc::channel(1);
        let clock = self.instance.clock();
        // The task is detached, so that the job keeps its room until it is gone, also after its caller has left.
        drop(spawn_detached(async move {
            let last = tokio::select! {
                biased;
                _ = self.instance.stopped() => None,
                last = relay(events, &replies, job.runner_timeout(), &*clock) => last,
            };
            let has_exited = matches!(&last, Some(Reply::Exited(record)) if record.code.is_some());
            if !has_exited && let Some(cleanup) = cleanup {
                timeout(&*clock, KILL_TIMEOUT, cleanup).await;
            }
            // The caller may send its next job at once.
            drop(admitted);
            if let Some(last) = last {
                // This fails if the caller has left.
                let _ = replies.send(last.with(&[])).await;
            }
        }));
        only(&Reply::Started { id })
            .chain(stream::poll_fn(move |cx| received.poll_recv(cx)))
            .boxed()
    }

    /// The error names the resource that is lacking, if that is the reason.
    fn admit(
        self: &Arc<Self>,
        weight: u64,
        needs: &Amounts,
        ticket: u64,
    ) -> Result<Admitted, Option<String>> {
        let stop = self.instance.stop_guard();
        if stop.requested().now_or_never().is_some() {
            return Err(None);
        }
        // Not a counter: input for a job from before a restart must not reach another one.
        let id = self.instance.shared.settings.seams.random.next_u64();
        let mut admission = self.admission.lock();
        if !admission.has_room(weight, ticket, self.instance.info().capacity) {
            return Err(None);
        }
        let inventory = self.instance.inventory().account(needs::ACCOUNT);
        let resources = inventory
            .admit_leaving(needs, &admission.spare(needs, ticket))
            .map_err(|shortage| Some(shortage.resource))?;
        admission.admit(id, weight, ticket);
        Ok(Admitted { server: Arc::clone(self), id, resources, _stop: stop })
    }

    async fn write(self: Arc<Self>, id: u64, bytes: Bytes) -> Reply {
        let input = self.started.lock().get(&id).map(|job| job.input.clone());
        let Some(input) = input else { return Reply::InputClosed };
        let mut input = input.lock().await;
        let written = if bytes.is_empty() { input.close().await } else { input.send(bytes).await };
        if written.is_ok() { Reply::Written } else { Reply::InputClosed }
    }

    async fn control(self: Arc<Self>, id: u64, request: JobControl) -> Reply {
        let control = self.started.lock().get(&id).map(|job| job.control.clone());
        let (kind, reason) = match control {
            // The job has ended.
            None => return Reply::Controlled,
            Some(None) => (JobErrorKind::Refused, "its executor can only kill a job".to_owned()),
            Some(Some(control)) => match control(request).await {
                Ok(()) => return Reply::Controlled,
                Err(error @ (Error::Unsupported { .. } | Error::Invalid { .. })) => {
                    (JobErrorKind::Refused, error.to_string())
                }
                Err(error) => (JobErrorKind::Lost, error.to_string()),
            },
        };
        Reply::Failed { kind, reason }
    }
}

fn only(reply: &Reply) -> BoxStream<'static, Bytes> {
    stream::iter([reply.with(&[])]).boxed()
}
