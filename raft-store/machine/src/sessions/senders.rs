//! The client's side of a session.

use super::{Sequence, SessionId};
use quorate_seams::sync::Mutex;
use quorate_seams::{Monotonic, Seams};
use quorate_store::Store;
use std::time::Duration;

/// How long a session takes new commands. Its records can then expire, also if the process runs on.
pub(super) const SESSION_LENGTH: Duration = Duration::from_mins(5);

/// The current session of this process with one machine.
#[derive(Default)]
pub(crate) struct Senders(Mutex<State>);

#[derive(Default)]
struct State {
    session: Option<Session>,
    /// The machine takes no session that was created before this.
    min_created: u64,
}

struct Session {
    id: SessionId,
    ends: Monotonic,
    /// How many senders it has had.
    senders: u32,
    idle: Vec<u32>,
    last_number: u64,
}

/// A sender with its next number. Once this is dropped, the sender takes another command, and the machine may discard the
/// attempts of this one.
pub(crate) struct Sender<'a> {
    senders: &'a Senders,
    pub(crate) sequence: Sequence,
}

impl Senders {
    pub(crate) fn take(&self, store: &dyn Store, seams: &Seams) -> Sender<'_> {
        let now = seams.clock.now();
        let State { session, min_created } = &mut *self.0.lock();
        session.take_if(|session| now >= session.ends);
        let session = session.get_or_insert_with(|| {
            let created = store.status().revision.0.unsigned_abs().max(*min_created);
            let id = SessionId { created, random: seams.random.next_u64() };
            Session { id, ends: now + SESSION_LENGTH, senders: 0, idle: Vec::new(), last_number: 0 }
        });
        let sender = session.idle.pop().unwrap_or_else(|| {
            session.senders += 1;
            session.senders
        });
        session.last_number += 1;
        let number = session.last_number;
        let sequence = Sequence { session: session.id, sender, number, is_repetition: false };
        Sender { senders: self, sequence }
    }

    /// Takes note that the machine refuses all sessions that were created before this.
    pub(crate) fn expire_before(&self, created: u64) {
        let mut state = self.0.lock();
        state.min_created = state.min_created.max(created);
        state.session.take_if(|session| session.id.created < created);
    }
}

impl Drop for Sender<'_> {
    fn drop(&mut self) {
        if let Some(session) = &mut self.senders.0.lock().session
            && session.id == self.sequence.session
        {
            session.idle.push(self.sequence.sender);
        }
    }
}
