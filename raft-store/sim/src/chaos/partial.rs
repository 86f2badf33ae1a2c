//! Partial failures and overload among the other faults. [`crate::check::availability`] has each of them alone.

use super::{Chaos, ms};
use crate::cluster::host_of;
use crate::slow::Overload;
use quorate_sim_hosts::unstable::PartialFailure;

impl Chaos {
    /// Lets a member fail for a moment, or for long enough that the others react.
    pub(super) async fn fail_partly(&self, failure: PartialFailure) {
        let Some(id) = self.victim() else { return };
        self.cluster.set_failure(id, failure, true);
        let long = self.random.below(2) == 0;
        self.wait(20, if long { 2500 } else { 300 }).await;
        self.cluster.set_failure(id, failure, false);
    }

    pub(super) async fn one_way(&self) {
        let Some(other) = self.any() else { return };
        self.fail_partly(PartialFailure::one_way(&*self.random, host_of(other))).await;
    }

    pub(super) async fn overload(&self) {
        let time = self.cluster.plan.stretch(ms(50 + self.random.below(500)));
        Overload::new(&self.cluster).run(&self.cluster, time).await;
    }
}
