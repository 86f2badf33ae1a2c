//! Answers the requests of other instances.

use super::context::Context;
use super::protocol::{
    self, CallError, Forward, Forwarded, Found, Greeting, Heartbeat, Request, encode,
};
use super::state::Lineage;
use crate::Error;
use crate::remote::{Network, Registration, too_old};
use quorate_seams::Clock;
use quorate_types::ClusterId;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::oneshot;

/// How long an instance may look for an existing cluster when it is told to found one.
const FOUNDING_TIMEOUT: Duration = Duration::from_secs(60);

/// Serves until the result is dropped.
pub(super) fn serve(context: &Arc<Context>) -> [Registration; 4] {
    [
        register(context, |context, greeting: Greeting| async move {
            context.receive(greeting);
            Ok(context.greeting())
        }),
        register(context, |context, heartbeat: Heartbeat| async move {
            context.answer_heartbeat(heartbeat).await
        }),
        register(context, |context, Forward { heartbeat }| async move {
            forward(&context, heartbeat).await
        }),
        register(context, |context, Found {}| async move {
            context.request_founding().await.map_err(|_| "the instance has stopped".to_owned())?
        }),
    ]
}

impl Context {
    /// The driver answers with the cluster, or with what is in the way of founding one.
    pub(super) fn request_founding(&self) -> oneshot::Receiver<Result<Lineage, String>> {
        let (sender, answer) = oneshot::channel();
        self.founding_requests.lock().push(sender);
        answer
    }
}

/// Passes on a heartbeat by a direct call only, so that none goes round in a circle.
async fn forward(context: &Context, heartbeat: Heartbeat) -> Result<Forwarded, String> {
    if context.leader().is_some() {
        let answer = context.answer_heartbeat(heartbeat).await?;
        return Ok(Forwarded { leader: context.own.address.clone(), answer });
    }
    let leader = context.status.borrow().leader.clone().ok_or("it has no leader")?;
    let answer = context.call(&leader, &heartbeat).await.map_err(|error| error.to_string())?;
    Ok(Forwarded { leader, answer })
}

pub(super) async fn request_founding(
    network: &dyn Network,
    clock: &dyn Clock,
    address: &str,
) -> Result<ClusterId, Error> {
    match protocol::call(network, clock, address, &Found {}, FOUNDING_TIMEOUT).await {
        Ok(lineage) => Ok(lineage.cluster),
        Err(CallError::Refused(reason)) => Err(Error::Refused { reason }),
        Err(error) => Err(Error::Join(error.into())),
    }
}

fn register<R, F>(context: &Arc<Context>, answer: fn(Arc<Context>, R) -> F) -> Registration
where
    R: Request,
    F: Future<Output = Result<R::Answer, String>> + Send + 'static,
{
    let services = context.network.services();
    let context = Arc::clone(context);
    services.insert_unary(R::SERVICE, move |request| {
        let context = Arc::clone(&context);
        async move {
            encode(&match serde_json::from_slice(&request) {
                Ok(request) => answer(context, request).await,
                Err(error) => Err(refuse_unreadable(&context, &request, &error)),
            })
        }
    })
}

/// The reason to refuse a request that cannot be decoded. An old instance may not show the reason, so this instance logs it, once.
fn refuse_unreadable(context: &Context, request: &[u8], error: &serde_json::Error) -> String {
    let Some(address) = protocol::old_sender(request) else {
        return format!("the request is malformed: {error}");
    };
    let reason = too_old(&address);
    if context.roster.lock().too_old.insert(address) {
        tracing::warn!("{reason}");
    }
    reason
}
