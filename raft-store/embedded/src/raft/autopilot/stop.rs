//! An instance's side of an orderly stop: it tells the leader, and does as that decides.
//!
//! ```text
//! begin_stop      the leader gives its vote to a standby, and voters stay for its last writes
//! vote_moved      until then, it had better move no items
//! await_release   its work is done; it stays while the cluster needs it
//! shutdown        it answers the calls that are under way, and closes
//! ```

use super::Autopilot;
use super::context::Status;
use crate::Error;
use crate::raft::voters::{Cost, Phase};
use quorate_macros::boxed;
use quorate_seams::{bug, timeout};
use std::time::Duration;

impl Autopilot {
    /// Tells the leader that this instance is about to stop. That cannot be taken back.
    #[doc(hidden)]
    pub fn begin_stop(&self) {
        if self.context.status.borrow().stop.is_none() {
            self.enter(Phase::Draining);
        }
    }

    /// After [`Self::begin_stop`], waits until this instance has no vote, or nobody is left to take it.
    #[doc(hidden)]
    #[boxed]
    pub async fn vote_moved(&self) {
        self.until(|status| !status.is_member || status.exit.is_some_and(|it| !it.is_moving)).await;
    }

    /// Waits until no leader has answered for longer than a failover takes.
    #[doc(hidden)]
    #[boxed]
    pub async fn leader_lost(&self) {
        self.until(|_| false).await;
    }

    /// Tells the leader that this instance's work is done, and waits until the cluster can do without it, or until the
    /// limit. Logs what the exit costs.
    #[doc(hidden)]
    #[boxed]
    pub async fn await_release(&self, limit: Duration) {
        let clock = self.context.clock();
        // Even without any time left, the leader should hear of it.
        let limit = limit.max(self.context.interval());
        self.enter(Phase::Done);
        let released = async {
            self.until(is_released).await;
            if matches!(self.cost(), Some(Cost::Majority { running: 1.. })) {
                // If all instances are being stopped, some may get their signals a moment later.
                let all_stop = |status: &Status| {
                    status
                        .exit
                        .is_some_and(|it| !matches!(it.cost, Cost::Majority { running: 1.. }))
                };
                timeout(clock, self.context.interval(), self.until(all_stop)).await;
                self.until(is_released).await;
            }
        };
        let notice = async {
            // The process may be killed before the limit.
            clock.sleep(self.context.call_timeout()).await;
            if let Some(Cost::Majority { running: 1.. }) = self.cost() {
                tracing::warn!(
                    "this voter delays its stop for up to {limit:?}, because the cluster has no majority without it \
                     until another instance has the data"
                );
            }
            std::future::pending::<()>().await;
        };
        let limit = if bug("stop-waits-for-ever") { Duration::MAX } else { limit };
        tokio::select! {
            biased;
            _ = timeout(clock, limit, released) => {}
            () = notice => {}
        }
        self.log_cost();
    }

    /// Stops in order: hands over the leadership, answers the calls that are under way, and closes the store. A voter
    /// keeps its vote for the next start.
    #[boxed]
    pub async fn shutdown(&self) -> Result<(), Error> {
        let context = &self.context;
        let ends_majority = matches!(self.cost(), Some(Cost::Majority { .. }));
        if !ends_majority && let Some(member) = context.member() {
            member.hand_over().await;
        }
        context.while_answerable(&*context.store, context.store.finish_writes()).await;
        context.status.send_modify(|status| status.is_closing = true);
        // An error means that the instance has failed, and so has no calls.
        drop(context.wait_for(|status| (!status.is_serving).then_some(())).await);
        if context.state().has_peers()
            && let Some(member) = context.member()
        {
            // At least a round trip: answers have to leave, and calls that are on their way have to be refused.
            context.clock().sleep(member.consensus().timing().election_min / 3).await;
        }
        self.stop_tasks().await;
        let stopped = match context.take_member() {
            Some(member) => member.close().await,
            None => Ok(()),
        };
        context.close().await;
        stopped
    }

    fn enter(&self, phase: Phase) {
        self.context.status.send_modify(|status| {
            status.stop = Some(phase);
            status.exit = None;
        });
        self.context.wake_driver.notify_one();
    }

    /// Waits for a condition, unless the instance has no leader or has failed.
    async fn until(&self, holds: impl Fn(&Status) -> bool) {
        let gives_up = |status: &Status| status.is_leaderless && !bug("stop-waits-for-ever");
        let is_over = |status: &Status| (holds(status) || gives_up(status)).then_some(());
        drop(self.context.wait_for(is_over).await);
    }

    fn cost(&self) -> Option<Cost> {
        self.context.status.borrow().exit.map(|it| it.cost)
    }

    fn log_cost(&self) {
        match self.cost() {
            Some(Cost::Majority { running: running @ 1.. }) => tracing::warn!(
                running,
                "this voter stops, and no other instance could take its vote: the cluster has no majority, and takes \
                 no writes, until a stopped voter starts again with its data directory"
            ),
            Some(Cost::Majority { .. }) => {
                tracing::info!("the cluster stops: keep the data directories for its next start");
            }
            Some(Cost::Vote { tolerance }) => tracing::info!(
                "this voter stops, and no other instance could take its vote: until it returns or is replaced, the \
                 cluster survives the loss of {tolerance} more"
            ),
            None if self.is_voter() => tracing::info!(
                "this voter stops without an answer from a leader, and keeps its vote: the cluster may have no \
                 majority until it starts again with its data directory"
            ),
            Some(Cost::Nothing) | None => {}
        }
    }
}

fn is_released(status: &Status) -> bool {
    status.exit.is_some_and(|it| !it.must_stay)
}
