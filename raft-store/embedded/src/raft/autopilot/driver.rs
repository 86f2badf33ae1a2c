//! The loop of an instance. It alone changes the state, and starts and stops the member.

mod heartbeat;
mod log;
mod route;
mod search;
mod withdrawal;

use super::context::Context;
use super::service;
use super::state::{Lineage, State, random_id};
use crate::remote::RemoteStore;
use crate::{CloseOnDrop, Error, RunningMember};
use quorate_seams::{Monotonic, Task, TaskSet, spawn, timeout};
use quorate_types::MemberId;
use route::Detour;
use std::collections::BTreeMap;
use std::convert::Infallible;
use std::sync::Arc;
use withdrawal::Withdrawal;

pub(super) struct Driver {
    context: Arc<Context>,
    /// The address and the lineage of the instance that has last claimed to lead.
    leader: Option<(String, Lineage)>,
    /// The instances that have claimed to follow a leader since the last heartbeat, by address.
    followers: BTreeMap<String, Lineage>,
    detour: Option<Detour>,
    /// Since when the leader answers heartbeats, but the member does not hear from it.
    unheard_since: Option<Monotonic>,
    /// The id of the next member that this instance runs.
    offer: MemberId,
    /// Ends when the member fails.
    serving: Option<Task<Error>>,
    /// A standby that has failed, until its removal is committed.
    withdrawal: Option<Withdrawal>,
    /// After such a failure, the instance offers no member for a while.
    next_offer: Monotonic,
    /// Calls to members that have moved.
    relocations: TaskSet,
    remote: Option<Arc<RemoteStore>>,
    /// When a leader last answered, or else when the instance began to serve.
    last_contact: Monotonic,
    /// When the cluster was last known to have a leader.
    leader_reported: Option<Monotonic>,
    next_log: Monotonic,
    /// Since when a caller waits for the cluster to be founded.
    asked_since: Option<Monotonic>,
}

impl Driver {
    pub(super) fn new(context: Arc<Context>) -> Self {
        let now = context.clock().now();
        Self {
            leader: None,
            followers: BTreeMap::new(),
            detour: None,
            unheard_since: None,
            offer: MemberId(random_id(&context.settings.seams)),
            serving: None,
            withdrawal: None,
            next_offer: now,
            relocations: TaskSet::new(),
            remote: None,
            last_contact: now,
            leader_reported: None,
            asked_since: None,
            next_log: now + 5 * context.interval(),
            context,
        }
    }

    /// Runs until the instance fails, and then stops it.
    pub(super) async fn run(self) {
        let context = Arc::clone(&self.context);
        let services = service::serve(&context);
        let Err(failure) = tokio::select! {
            biased;
            failure = self.drive() => failure,
            never = context.discover() => Ok(never),
        };
        drop(services);
        context.store.note_failure(&failure);
        drop(CloseOnDrop(Arc::clone(&context.store)));
        context.close().await;
        context.fail(failure);
    }

    async fn drive(mut self) -> Result<Infallible, Error> {
        self.resume().await?;
        loop {
            self.read_greetings().await?;
            if self.context.lineage().is_none() && self.leader.is_none() {
                self.try_to_found().await?;
            }
            self.send_heartbeat().await?;
            if let Some(lineage) = self.context.lineage() {
                self.answer_founding_requests(&Ok(lineage));
            }
            self.pause().await;
            if let Some(ended) = self.serving.take_if(|it| it.is_finished()) {
                let reason = "the task of the member has panicked".to_owned();
                let failure = ended.join().await;
                self.withdraw(failure.unwrap_or(quorate_store::Error::Fatal { reason }.into()))
                    .await?;
            }
        }
    }

    /// Goes on where the last run has ended.
    async fn resume(&mut self) -> Result<(), Error> {
        if self.context.lineage().is_some() {
            // The cluster may have been restored since.
            timeout(self.context.clock(), self.context.interval(), self.context.search()).await;
            self.read_greetings().await?;
        }
        if self.context.state().has_run_alone() && self.context.own.founder != Some(self.context.id)
        {
            self.meet_new_seeds().await?;
        }
        let state = self.context.state();
        if state.member.is_none() {
            return self.context.dispose_of_member().await;
        }
        if state.has_log && self.context.stored_member()?.is_none() {
            tracing::warn!(
                "the data of this instance's member is missing: it can only return as a new member"
            );
            return Ok(());
        }
        self.start_member().await
    }

    async fn pause(&self) {
        let context = &self.context;
        let state = context.state();
        let has_promised = state.lineage.is_none() && !state.seeds.is_empty();
        let interval = if context.status.borrow().awaits_leader() {
            context.interval() / 20
        } else if has_promised {
            context.interval() / 4
        } else {
            context.interval()
        };
        timeout(context.clock(), interval, context.wake_driver.notified()).await;
    }

    /// Starts the member that the state names, if any.
    async fn start_member(&mut self) -> Result<(), Error> {
        if let State { lineage: Some(lineage), member: Some(id), .. } = self.context.state() {
            let member = match self.context.start_member(lineage, id).await {
                Ok(member) => member,
                Err(failure) => return self.withdraw(failure).await,
            };
            self.serving = Some(spawn(Arc::clone(&self.context).serve_member(member, lineage)));
        }
        Ok(())
    }

    /// Stops a member that the cluster no longer has, and disposes of its data.
    async fn retire_member(&mut self) -> Result<(), Error> {
        self.withdrawal = None;
        if let Some(serving) = self.serving.take() {
            serving.stop().await;
        }
        if let Some(member) = self.context.take_member() {
            member.kill().await;
        }
        // In this order, because the disk may be full.
        let disposed = self.context.dispose_of_member().await;
        if let Err(error) = disposed.and(self.context.forget_member()) {
            if self.context.own.needs_members {
                return Err(error);
            }
            self.warn(format_args!("cannot remove the traces of its former member: {error}"));
        }
        self.context.status.send_modify(|status| status.is_member = false);
        Ok(())
    }
}
