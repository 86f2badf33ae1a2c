//! The [`Status`] of a member, kept up to date for subscribers to leadership changes.

use crate::leader_contact::LeaderContact;
use quorate_mvcc::Mvcc;
use quorate_raft::{Consensus, Leadership};
use quorate_store::Status;
use quorate_types::MemberId;
use std::sync::Arc;
use tokio::sync::watch;

/// Returns a task that follows leadership, and a receiver for the resulting status.
pub(crate) fn follow(
    member: MemberId,
    consensus: &Consensus,
    contact: Arc<LeaderContact>,
    state: Arc<Mvcc>,
) -> (impl Future<Output = ()> + Send + use<>, watch::Receiver<Status>) {
    let (mut leadership, mut heard) = (consensus.leadership(), contact.changes());
    let first = status_of(member, &leadership.borrow(), &contact, &state);
    contact.count_change(None, first.leader);
    let consensus = consensus.clone();
    let (known, status) = watch::channel(first);
    let task = async move {
        loop {
            let view = leadership.borrow_and_update().clone();
            let now = status_of(member, &view, &contact, &state);
            known.send_if_modified(|old| {
                let changed = (old.leader, old.term) != (now.leader, now.term);
                contact.count_change(old.leader, now.leader);
                *old = now;
                changed
            });
            tokio::select! {
                biased;
                changed = leadership.changed() => match changed {
                    // A new leader has been heard from a moment ago.
                    Ok(()) => contact.reset_silence(),
                    Err(_) => return,
                },
                _ = heard.changed() => {}
                () = contact.lose(&view, || consensus.timing()) => {}
            }
        }
    };
    (task, status)
}

pub(crate) fn status_of(
    member: MemberId,
    view: &Leadership,
    contact: &LeaderContact,
    state: &Mvcc,
) -> Status {
    Status {
        revision: state.revision(),
        compacted: state.compacted(),
        member,
        leader: contact.leader(view),
        term: view.term,
    }
}
