//! What an instance does when its member fails without a vote, for example because the data does not fit on its disk.
//! The instance does not need that member, so it has it removed, and goes on.

use super::Driver;
use crate::{Error, RunningMember};
use quorate_member::Role;
use quorate_types::MemberId;
use std::time::Duration;

/// How long after such a failure the instance offers no member.
const OFFER_PAUSE: Duration = Duration::from_secs(600);

/// A member that has failed, and whose data stays until the leader has removed it.
pub(super) struct Withdrawal {
    pub member: MemberId,
    /// It ends the instance after all if the member has got a vote meanwhile.
    pub failure: Error,
}

impl Driver {
    /// Returns the failure if the instance cannot go on without its member.
    pub(super) async fn withdraw(&mut self, failure: Error) -> Result<(), Error> {
        let context = &self.context;
        let state = context.state();
        let members = context.member().map(|it| it.members()).unwrap_or_default();
        let is_learner = state.is_incomplete
            || members.iter().any(|it| Some(it.id) == state.member && it.role == Role::Learner);
        match state.member {
            Some(member) if is_learner => self.withdraw_learner(member, failure).await,
            _ => Err(failure),
        }
    }

    /// The same for a member that has no vote, and may not have started.
    pub(super) async fn withdraw_learner(
        &mut self,
        member: MemberId,
        failure: Error,
    ) -> Result<(), Error> {
        let context = &self.context;
        let concerns_instance =
            matches!(&failure, Error::Machine(quorate_machine::Error::Unsupported { .. }));
        if context.own.needs_members || concerns_instance {
            return Err(failure);
        }
        tracing::warn!(
            %failure,
            "this instance cannot keep a copy of the store: it goes on without one, and tries again in {OFFER_PAUSE:?}"
        );
        if let Some(serving) = self.serving.take() {
            serving.stop().await;
        }
        if let Some(running) = context.take_member() {
            running.kill().await;
        }
        self.next_offer = context.clock().now() + OFFER_PAUSE;
        self.withdrawal = Some(Withdrawal { member, failure });
        context.wake_driver.notify_one();
        Ok(())
    }
}
