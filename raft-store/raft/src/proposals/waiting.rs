//! The callers that wait for the outcomes of one entry's commands.
//!
//! The list is shared by the task that applies the entry, which answers all of them, and the task
//! that watches their deadlines.
//!
//! Invariant: every caller is answered exactly once, with the outcome of its own command.

use crate::proposals::queue::{Answer, Proposer};
use crate::types::attempt::Attempt;
use quorate_mvcc::Reply;
use quorate_seams::Monotonic;
use quorate_seams::sync::Mutex;
use std::collections::VecDeque;

pub(crate) struct Waiting {
    /// Commands in the entry.
    count: usize,
    /// In the order of their commands, which is that of their deadlines.
    proposers: Mutex<VecDeque<Proposer>>,
}

impl Waiting {
    pub(crate) fn new(proposers: VecDeque<Proposer>) -> Self {
        Self { count: proposers.len(), proposers: Mutex::new(proposers) }
    }

    /// The deadline of the first caller that is still waiting; `None` if none is.
    pub(crate) fn deadline(&self) -> Option<Monotonic> {
        self.proposers.lock().front().map(|first| first.deadline)
    }

    /// Answers the first waiting caller with a timeout, if this was its deadline.
    pub(crate) fn expire(&self, deadline: Monotonic) {
        let late = self.proposers.lock().pop_front_if(|first| first.deadline <= deadline);
        if let Some(proposer) = late {
            proposer.answer(super::timed_out());
        }
    }

    /// Answers all callers that are still waiting with the outcome of the entry.
    pub(crate) fn answer(&self, attempt: Attempt<Answer>) {
        let proposers = std::mem::take(&mut *self.proposers.lock());
        // Deadlines pass in order, so the callers that have timed out were the first ones.
        let gone = self.count - proposers.len();
        if self.count == 1 {
            return share(proposers, &attempt);
        }
        match attempt {
            Attempt::Done(Answer { index, outcome: Ok(Reply::Batch(outcomes)) })
                if outcomes.len() == self.count =>
            {
                let outcomes = outcomes.into_iter().skip(gone);
                for (proposer, outcome) in proposers.into_iter().zip(outcomes) {
                    proposer.answer(Attempt::Done(Answer { index, outcome }));
                }
            }
            Attempt::Done(Answer { outcome: Ok(_), .. }) => {
                let reason = "the state returned the outcomes of another entry".to_owned();
                share(proposers, &Attempt::Unknown(reason));
            }
            shared => share(proposers, &shared),
        }
    }
}

fn share(proposers: VecDeque<Proposer>, attempt: &Attempt<Answer>) {
    proposers.into_iter().for_each(|proposer| proposer.answer(attempt.clone()));
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_types::{LogIndex, Revision};
    use std::time::Duration;
    use tokio::sync::oneshot;

    #[test]
    fn a_waiting_proposer_gets_its_own_outcome_and_a_timed_out_one_none() {
        let at = |seconds| Monotonic(Duration::from_secs(seconds));
        let (proposers, mut answers): (VecDeque<_>, Vec<_>) = [1, 1, 2, 7, 7]
            .map(|seconds| {
                let (reply, answered) = oneshot::channel();
                (Proposer { deadline: at(seconds), reply }, answered)
            })
            .into_iter()
            .unzip();
        let waiting = Waiting::new(proposers);
        while let Some(deadline) = waiting.deadline().filter(|deadline| *deadline < at(5)) {
            waiting.expire(deadline);
        }
        waiting.expire(at(5));
        let outcome = |revision| Ok(Reply::Compacted { revision: Revision(revision) });
        let (index, outcomes) = (Some(LogIndex(7)), Reply::Batch((0..5).map(outcome).collect()));
        waiting.answer(Attempt::Done(Answer { index, outcome: Ok(outcomes) }));
        assert_eq!(waiting.deadline(), None);
        let answered: Vec<_> =
            answers.iter_mut().map(|answered| answered.try_recv().unwrap()).collect();
        let late = || Attempt::Unknown("timed out waiting for the outcome".to_owned());
        let own = |revision| Attempt::Done(Answer { index, outcome: outcome(revision) });
        assert_eq!(answered, [late(), late(), late(), own(3), own(4)]);
    }
}
