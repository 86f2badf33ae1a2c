//! An instance's side: decodes a request, and carries it out.

use super::protocol::{BY_OPERATOR, END, Greeting, Refusal, RefusalKind, Request, SERVICE};
use crate::status::{Monitor, Phase, Subject};
use crate::{Error, Instance};
use bytes::Bytes;
use futures::stream::BoxStream;
use futures::{FutureExt, StreamExt};
use quorate_embedded::remote::SharedNetwork;
use quorate_placement::Registration;
use serde::Serialize;
use serde_json::{Value, json};

pub(super) type Answer = Result<Value, Refusal>;

/// An instance that has started, for the time of one request.
pub(super) struct RequestHandler {
    pub(super) instance: Instance,
    pub(super) subject: Subject,
}

/// Answers until the result is dropped.
pub(crate) fn serve(
    network: &SharedNetwork,
    monitor: impl Fn() -> Option<Monitor> + Send + Sync + 'static,
) -> quorate_embedded::remote::Registration {
    network.services().insert(SERVICE, move |request| {
        replies(monitor(), &request)
            .unwrap_or_else(|refusal| async { end(Err(refusal)) }.into_stream().boxed())
    })
}

/// The last reply.
pub(super) fn end(answer: Answer) -> Bytes {
    [&[END], json!(answer).to_string().as_bytes()].concat().into()
}

pub(super) fn answer(value: impl Serialize) -> Answer {
    Ok(json!(value))
}

fn replies(monitor: Option<Monitor>, request: &[u8]) -> Result<BoxStream<'static, Bytes>, Refusal> {
    let monitor = monitor.ok_or_else(|| RefusalKind::Elsewhere.because("it has stopped"))?;
    let request = serde_json::from_slice(request).map_err(|error| {
        let reason = format!("the instance's release does not know this request: {error}");
        RefusalKind::Elsewhere.because(reason)
    })?;
    #[cfg(feature = "workloads")]
    if let Request::Logs(request) = request {
        return Ok(RequestHandler::of(&monitor)?.logs(request));
    }
    Ok(dispatch(monitor, request).map(end).into_stream().boxed())
}

async fn dispatch(monitor: Monitor, request: Request) -> Answer {
    let handler = || RequestHandler::of(&monitor)?.with_leader();
    match request {
        Request::Greet => answer(greeting(&monitor.subject())),
        Request::Status => answer(monitor.status().await),
        Request::Found => found(&monitor).await,
        Request::Drain { instance } => handler()?.drain(&instance).boxed().await,
        Request::Undrain { instance } => handler()?.undrain(&instance).boxed().await,
        Request::Remove { instance } => handler()?.remove(&instance).boxed().await,
        Request::Items { placement, filter } => {
            RequestHandler::of(&monitor)?.items(&placement, filter).boxed().await
        }
        Request::Explain(item) => handler()?.explain(&item).boxed().await,
        Request::Pin { item, instances } => handler()?.pin(&item, instances).boxed().await,
        Request::Unpin(item) => handler()?.unpin(&item).boxed().await,
        Request::HoldVersion { machine } => handler()?.hold_version(&machine).boxed().await,
        Request::DryRun { machine } => handler()?.dry_run(&machine).boxed().await,
        Request::ActivateVersion { machine } => handler()?.activate_version(&machine).boxed().await,
        Request::ResetTime { machine } => handler()?.reset_time(&machine).boxed().await,
        Request::Tables => handler()?.tables().boxed().await,
        Request::Rows { table, start, limit } => {
            handler()?.rows(&table, start, limit).boxed().await
        }
        Request::Row { table, key } => handler()?.row(&table, &key).boxed().await,
        Request::Edit { table, key, digest, row } => {
            handler()?.edit(&table, &key, &digest, row.as_deref()).boxed().await
        }
        #[cfg(feature = "workloads")]
        Request::Allocations { workload } => {
            RequestHandler::of(&monitor)?.allocations(&workload).boxed().await
        }
        #[cfg(not(feature = "workloads"))]
        Request::Allocations { .. } => Err(no_workloads()),
        Request::Logs(_) => Err(no_workloads()),
    }
}

pub(super) fn no_workloads() -> Refusal {
    RefusalKind::NotHere.because("this application has no workloads")
}

fn greeting(subject: &Subject) -> Greeting {
    let registration = subject.instance.as_ref().and_then(Instance::registration);
    let live = registration.map(|it| it.instance_overview().live).unwrap_or_default();
    let membership = subject.membership.as_ref();
    Greeting {
        name: subject.name.clone(),
        unreadiness: subject.unreadiness().map(str::to_owned),
        lineage: membership.and_then(|it| it.lineage).map(|it| (it.cluster.0, it.incarnation)),
        voters: membership.map(|it| it.voters.clone()).unwrap_or_default(),
        instances: live.into_iter().map(|info| (info.name, info.address)).collect(),
    }
}

async fn found(monitor: &Monitor) -> Answer {
    let cluster = monitor.observer().ok_or(Error::Stopped)?.found().await.map_err(Error::from)?;
    answer(cluster.0)
}

impl RequestHandler {
    fn of(monitor: &Monitor) -> Result<Self, Refusal> {
        let subject = monitor.subject();
        match subject.instance.clone() {
            Some(instance) if subject.phase == Phase::Running => Ok(Self { instance, subject }),
            _ => Err(unready(&subject)),
        }
    }

    /// Without a leader, a request to the store would only fail after a long wait.
    fn with_leader(self) -> Result<Self, Refusal> {
        if self.subject.unreadiness().is_some() { Err(unready(&self.subject)) } else { Ok(self) }
    }

    pub(super) fn registration(&self) -> Result<Registration, Refusal> {
        let reason = || format!("{} has no lease", self.instance.name());
        self.instance.registration().ok_or_else(|| RefusalKind::Elsewhere.because(reason()))
    }

    /// Logs what an operator has done, and keeps it among the events.
    pub(super) fn log(&self, deed: impl std::fmt::Display) {
        self.subject.event_log.log(&*self.subject.clock, format!("{BY_OPERATOR} {deed}"));
    }
}

fn unready(subject: &Subject) -> Refusal {
    let why = subject.unreadiness().unwrap_or_default();
    RefusalKind::Elsewhere.because(format!("{}: {why}; `status` tells more", subject.name))
}
