//! Has the instances of a component answer HTTP requests.
//!
//! Each request has its own instance, which is dropped after the response. So a faulty request cannot
//! harm another one, and an idle application holds nothing but its sockets. A task can ask to keep
//! instances instead (`reuse`).
//!
//! Invariant: if a client disconnects before the response has begun, its guest is ended.

use crate::admission::{Admission, Admitted};
use crate::guest::TaskContext;
use crate::handler::{HandlerPre, Instance, Responder, authority};
use crate::output::Log;
use crate::quota::Meter;
use crate::request_slots::RequestSlots;
use crate::run::{End, end_of};
use crate::spin_headers::SpinRoutes;
use crate::stall::{Stalled, Watchdog};
use bytes::Bytes;
use futures::future::{BoxFuture, Either, FutureExt, select};
use http_body_util::{BodyExt, Full};
use hyper::body::Incoming;
use hyper::{Request, Response, StatusCode};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::oneshot;
use wasmtime::{Engine, PoolConcurrencyLimitError};
use wasmtime_wasi_http::WasiBody as Body;

/// How often and at what interval a request tries to get an instance while the pool is exhausted.
const POOL_ATTEMPTS: u32 = 300;
const POOL_RETRY_DELAY: Duration = Duration::from_millis(100);

/// A task that answers requests.
pub(crate) struct Service {
    pre: HandlerPre,
    engine: Engine,
    pub(crate) context: TaskContext,
    pub(crate) meter: Arc<Meter>,
    admission: Admission,
    watchdog: Watchdog,
    slots: RequestSlots,
    spin_routes: Option<SpinRoutes>,
}

impl Service {
    pub(crate) fn new(
        pre: HandlerPre,
        engine: Engine,
        context: TaskContext,
        meter: Arc<Meter>,
        max_requests: usize,
        slots: RequestSlots,
    ) -> wasmtime::Result<Arc<Self>> {
        let memory = Arc::clone(&context.held);
        let admission = Admission::new(&context.spec, max_requests, memory, meter.clock.clone())?;
        let watchdog = Watchdog::new(meter.clock.clone());
        let spin_routes = SpinRoutes::of(&context.spec);
        Ok(Arc::new(Self { pre, engine, context, meter, admission, watchdog, slots, spin_routes }))
    }

    /// Drops idle instances when their time has come. Never returns.
    pub(crate) async fn expire(self: Arc<Self>) {
        self.admission.idle.expire(&self.context.held).await;
    }

    /// Has a guest answer a request. Returns when the response begins, with what the guest still has to
    /// do. Most have ended by then, and need no task of their own.
    pub(crate) async fn answer(
        self: &Arc<Self>,
        mut request: Request<Incoming>,
        client: SocketAddr,
        depth: usize,
    ) -> (Response<Body>, Option<BoxFuture<'static, ()>>) {
        let log = &self.context.log;
        let method = request.method().clone();
        let url = request.uri().clone();
        let note =
            move |log: &Arc<Log>, text: &str| log.note(&format!("{method} {}: {text}", url.path()));
        if authority(&request).is_none() {
            note(log, "the request has no valid Host header");
            return (refused(StatusCode::BAD_REQUEST), None);
        }
        if let Some(routes) = &self.spin_routes {
            routes.set_headers(&mut request, client);
        }
        let (responder, answered) = oneshot::channel();
        let run = self.meter.around(Arc::clone(self).handle(request, depth, responder).boxed());
        let (answer, rest) = match select(run, answered).await {
            Either::Left((ended, mut answered)) => {
                (answered.try_recv().ok(), Either::Left(std::future::ready(ended)))
            }
            Either::Right((answer, run)) => (answer.ok(), Either::Right(run)),
        };
        let refusal = match (answer, rest) {
            (Some(Ok(response)), Either::Left(ended)) => {
                note_late_failure(ended.await, |text| note(log, text));
                return (response, None);
            }
            (Some(Ok(response)), Either::Right(run)) => {
                let log = Arc::clone(log);
                let rest = run.map(move |ended| note_late_failure(ended, |text| note(&log, text)));
                return (response, Some(rest.boxed()));
            }
            (Some(Err(code)), _) => {
                Refusal::broken(format!("the component returned the error {code:?}"))
            }
            (None, rest) => match rest.await {
                Ok(()) => Refusal::broken("the component ended without a response"),
                Err(error) => Refusal::of(&error),
            },
        };
        note(log, &refusal.reason);
        (refused(refusal.status), None)
    }

    async fn handle(
        self: Arc<Self>,
        request: Request<Incoming>,
        depth: usize,
        responder: Responder,
    ) -> wasmtime::Result<()> {
        let is_probe = self.admission.is_probe(&request);
        let calls = &self.context.reach.calls;
        let _place = self.watchdog.bound(calls, self.admission.place(is_probe, depth)).await??;
        let mut instance = self.instance(is_probe, depth).await?;
        if !is_probe {
            self.watchdog.record_admission();
        }
        instance.handle(request, depth, responder).await?;
        // A request that waits for a slot does not look for idle instances. The room of a self-request
        // must not pass to another client's request.
        self.admission.finish(instance, depth == 0 && !self.slots.are_awaited());
        Ok(())
    }

    async fn instance(&self, is_probe: bool, depth: usize) -> wasmtime::Result<Box<Instance>> {
        let calls = &self.context.reach.calls;
        let mut attempts = 1;
        loop {
            let limiter =
                match self.watchdog.bound(calls, self.admission.room(is_probe, depth)).await? {
                    Admitted::Reused(instance) => return Ok(instance),
                    Admitted::New(limiter) => limiter,
                };
            let slot =
                if is_probe { None } else { Some(self.slots.take(&*self.meter.clock).await?) };
            let guest = self.context.component(limiter)?;
            // This future is large, and a request for a reused instance need not carry it.
            match Box::pin(self.pre.instantiate(&self.engine, guest, slot)).await {
                Err(error)
                    if error.is::<PoolConcurrencyLimitError>() && attempts < POOL_ATTEMPTS => {}
                made => return made,
            }
            attempts += 1;
            self.meter.clock.sleep(POOL_RETRY_DELAY).await;
        }
    }
}

fn note_late_failure(ended: wasmtime::Result<()>, note: impl Fn(&str)) {
    if let Err(error) = ended {
        note(&format!("failed while sending the response: {}", Refusal::of(&error).reason));
    }
}

/// Why there is no response from the component.
struct Refusal {
    status: StatusCode,
    reason: String,
}

impl Refusal {
    /// The fault of the component or of the executor.
    fn broken(reason: impl Into<String>) -> Self {
        Self { status: StatusCode::INTERNAL_SERVER_ERROR, reason: reason.into() }
    }

    /// The response for a guest that has failed.
    fn of(error: &wasmtime::Error) -> Self {
        if let Some(cause) = error.downcast_ref::<Stalled>() {
            return Self { status: StatusCode::SERVICE_UNAVAILABLE, reason: cause.to_string() };
        }
        match end_of(error) {
            End::OutOfMemory(limit) => {
                Self::broken(format!("the memory limit of {limit} bytes is reached"))
            }
            End::NeverRan(reason) => Self { status: StatusCode::SERVICE_UNAVAILABLE, reason },
            End::Code(code) => Self::broken(format!("the component exited with code {code}")),
            End::Trap(reason) => Self::broken(reason),
            End::Signal(_) | End::Lost => Self::broken("the engine failed"),
        }
    }
}

/// The response to the client. Only the log contains the reason.
fn refused(status: StatusCode) -> Response<Body> {
    let text = format!("{status}\n");
    let body = Full::new(Bytes::from(text)).map_err(|never| match never {}).boxed_unsync();
    let mut response = Response::new(body);
    *response.status_mut() = status;
    response
}
