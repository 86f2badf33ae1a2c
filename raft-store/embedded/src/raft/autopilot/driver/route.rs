//! The way of a heartbeat: directly to the leader or, if that takes too long, also through other instances.
//!
//! The direct way is always tried first, so an instance returns to it as soon as it works. The leader may get a heartbeat
//! twice, which does no harm.

use super::Driver;
use crate::Error;
use crate::raft::autopilot::context::Context;
use crate::raft::autopilot::protocol::{CallError, Forward, Forwarded, Heartbeat, HeartbeatAnswer};
use futures::future::BoxFuture;
use futures::stream::FuturesUnordered;
use futures::{FutureExt, StreamExt};
use quorate_seams::{Monotonic, timeout};
use std::collections::BTreeSet;

/// How many instances are asked at once to pass a heartbeat on.
const MAX_FORWARDERS: usize = 8;

/// The leader's answer, and how it has come.
pub(super) struct Delivery {
    /// An error if the leader is too old for this instance to work under it.
    pub answer: Result<HeartbeatAnswer, Error>,
    pub leader: String,
    pub forwarder: Option<String>,
}

/// Heartbeats reach the leader only through another instance.
pub(super) struct Detour {
    pub forwarder: String,
    pub since: Monotonic,
}

type Attempts<'a> = FuturesUnordered<BoxFuture<'a, Result<Delivery, CallError>>>;

impl Driver {
    /// Returns the first answer that comes on any way.
    pub(super) async fn deliver(&self, heartbeat: &Heartbeat) -> Option<Delivery> {
        let context = &*self.context;
        let race = timeout(context.clock(), context.call_timeout(), self.race(heartbeat));
        let Some((leader, _)) = &self.leader else {
            // The others may be waiting for a dead leader, while its successor greets this instance.
            return tokio::select! {
                biased;
                delivery = race => delivery.flatten(),
                () = new_leader(context) => None,
            };
        };
        if *leader != context.own.address {
            return race.await.flatten();
        }
        let answer = context.answer_heartbeat(heartbeat.clone()).await.ok()?;
        Some(Delivery { answer: Ok(answer), leader: leader.clone(), forwarder: None })
    }

    async fn race(&self, heartbeat: &Heartbeat) -> Option<Delivery> {
        let context = &*self.context;
        let mut attempts = Attempts::new();
        let mut others = self.forwarders();
        if let Some((leader, _)) = &self.leader {
            attempts.push(call_leader(context, leader.clone(), heartbeat).boxed());
            let head_start =
                if self.detour.is_some() { context.interval() / 4 } else { context.interval() };
            match timeout(context.clock(), head_start, attempts.next()).await.flatten() {
                Some(Ok(delivery)) => return Some(delivery),
                Some(Err(error)) => {
                    tracing::debug!(leader, %error, "the leader takes no heartbeat");
                    if matches!(error, CallError::Refused(_)) {
                        return None;
                    }
                }
                None => {}
            }
        }
        if let Some(Detour { forwarder, .. }) = &self.detour {
            others.remove(forwarder);
            attempts.push(call_forwarder(context, forwarder.clone(), heartbeat).boxed());
            let first = timeout(context.clock(), context.interval(), attempts.next()).await;
            if let Some(Some(Ok(delivery))) = first {
                return Some(delivery);
            }
        }
        for address in others.into_iter().take(MAX_FORWARDERS) {
            attempts.push(call_forwarder(context, address, heartbeat).boxed());
        }
        while let Some(attempt) = attempts.next().await {
            match attempt {
                Ok(delivery) => return Some(delivery),
                Err(error) => tracing::debug!(%error, "a heartbeat has not reached the leader"),
            }
        }
        None
    }

    /// The instances that may reach the leader.
    fn forwarders(&self) -> BTreeSet<String> {
        let mut addresses: BTreeSet<_> = self.followers.keys().cloned().collect();
        addresses.extend(self.context.status.borrow().voters.iter().cloned());
        addresses.remove(&self.context.own.address);
        if let Some((leader, _)) = &self.leader {
            addresses.remove(leader);
        }
        addresses
    }
}

async fn call_leader(
    context: &Context,
    leader: String,
    heartbeat: &Heartbeat,
) -> Result<Delivery, CallError> {
    let answer = match context.call(&leader, heartbeat).await {
        Err(error @ CallError::TooOld(_)) => Err(Error::Refused { reason: error.to_string() }),
        answer => Ok(answer?),
    };
    Ok(Delivery { answer, leader, forwarder: None })
}

async fn call_forwarder(
    context: &Context,
    address: String,
    heartbeat: &Heartbeat,
) -> Result<Delivery, CallError> {
    let request = Forward { heartbeat: heartbeat.clone() };
    let Forwarded { leader, answer } = context.call(&address, &request).await?;
    Ok(Delivery { answer: Ok(answer), leader, forwarder: Some(address) })
}

/// Waits until this instance leads, or a leader has greeted it. The driver's next pause ends at once if it was woken meanwhile.
async fn new_leader(context: &Context) {
    let mut wake = WakeAgain { context, is_due: false };
    while context.leader().is_none() && !context.inbox.lock().values().any(|it| it.is_leader) {
        context.wake_driver.notified().await;
        wake.is_due = true;
    }
}

/// Hands back a wake-up that was meant for the driver's loop.
struct WakeAgain<'a> {
    context: &'a Context,
    is_due: bool,
}

impl Drop for WakeAgain<'_> {
    fn drop(&mut self) {
        if self.is_due {
            self.context.wake_driver.notify_one();
        }
    }
}
