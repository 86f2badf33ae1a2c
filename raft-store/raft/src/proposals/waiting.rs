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

pub(crate) struct Waiting {
    /// In the order of their commands; `None` for those that have timed out.
    proposers: Mutex<Vec<Option<Proposer>>>,
}

impl Waiting {
    pub(crate) fn new(proposers: Vec<Proposer>) -> Self {
        Self { proposers: Mutex::new(proposers.into_iter().map(Some).collect()) }
    }

    /// The first deadline of a caller that is still waiting; `None` if none is.
    pub(crate) fn deadline(&self) -> Option<Monotonic> {
        self.proposers.lock().iter().flatten().map(|proposer| proposer.deadline).min()
    }

    /// Answers the callers with a timeout whose deadline was this one, or earlier.
    pub(crate) fn expire(&self, deadline: Monotonic) {
        for slot in &mut *self.proposers.lock() {
            if let Some(proposer) = slot.take_if(|proposer| proposer.deadline <= deadline) {
                proposer.answer(super::timed_out());
            }
        }
    }

    /// Answers all callers that are still waiting with the outcome of the entry.
    pub(crate) fn answer(&self, attempt: Attempt<Answer>) {
        let proposers = std::mem::take(&mut *self.proposers.lock());
        if proposers.len() == 1 {
            return share(proposers, &attempt);
        }
        match attempt {
            Attempt::Done(Answer { index, outcome: Ok(Reply::Batch(outcomes)) })
                if outcomes.len() == proposers.len() =>
            {
                for (proposer, outcome) in proposers.into_iter().zip(outcomes) {
                    if let Some(proposer) = proposer {
                        proposer.answer(Attempt::Done(Answer { index, outcome }));
                    }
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

fn share(proposers: Vec<Option<Proposer>>, attempt: &Attempt<Answer>) {
    proposers.into_iter().flatten().for_each(|proposer| proposer.answer(attempt.clone()));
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
        let (proposers, mut answers): (Vec<_>, Vec<_>) = [2, 7, 1, 1, 7]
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
        assert_eq!(answered, [late(), own(1), late(), late(), own(4)]);
    }
}
