//! Sends a command whenever it is its turn, until it is accepted.

use super::reads::Blocked;
use crate::wire::{self, Envelope, Kind, Mode, Outcome};
use crate::{Client, Error, StateMachine};
use quorate_seams::timeout;
use std::time::Duration;

/// A longer wait is made of several, because clocks cannot sleep for any length of time.
const MAX_SLEEP: Duration = Duration::from_hours(24);

impl<M: StateMachine> Client<M> {
    /// As [`Client::execute`], but a rejected command waits for up to `limit`, and is
    /// tried again when something changes that it has read. A rejection is returned only after that time.
    /// With [`Duration::MAX`] it waits for ever.
    ///
    /// The commands of one instance that wait for the same keys are woken one at a time, in the order of their arrival.
    /// One that has called [`crate::State::now`] before its rejection is also tried every second.
    ///
    /// If the future is dropped during an attempt, that may still be applied. So prefer `limit` to a timeout around it.
    ///
    /// # Errors
    /// As [`Client::execute`].
    pub async fn execute_waiting(
        &self,
        command: M::Command,
        limit: Duration,
    ) -> Result<Result<M::Response, M::Rejection>, Error> {
        let body = wire::body::<M>(&command)?;
        let fences = self.fences();
        let envelope = Envelope::new::<M>(wire::since::<M>(&command), &fences, &body);
        let encoded = envelope.to_bytes();
        let queues = &self.machine().queues;
        let clock = self.clock();
        let deadline = clock.now() + limit;
        let mut place = queues.join_equal(self.store(), &encoded);
        loop {
            if let Some(waiting) = &place {
                let left = deadline - clock.now();
                if timeout(&**clock, left.min(MAX_SLEEP), waiting.turn()).await.is_none() {
                    place = None;
                }
            }
            let blocked = match self.attempt(&envelope).await? {
                Attempt::Ended(outcome) => return outcome.decode::<M>(),
                Attempt::Blocked(blocked) => blocked,
            };
            if clock.now() >= deadline {
                return Outcome::new(Kind::Rejection, blocked.rejection).decode::<M>();
            }
            let kept = place.and_then(|place| place.keep(&encoded, &blocked));
            place = kept.or_else(|| Some(queues.join(self.store(), clock, &encoded, &blocked)));
        }
    }

    async fn attempt(&self, envelope: &Envelope<'_>) -> Result<Attempt, Error> {
        let before = self.store().status().revision;
        let outcome = self.deliver(Envelope { mode: Mode::Waiting, ..envelope.clone() }).await?;
        match outcome.kind() {
            Kind::Blocked => quorate_codec::from_slice(outcome.body())
                .map(Attempt::Blocked)
                .map_err(|error| Error::Answer { machine: M::NAME, source: error.into_serde() }),
            Kind::Rejection => {
                Ok(Attempt::Blocked(Blocked::by_anything(&self.machine().keys, before, &outcome)))
            }
            _ => Ok(Attempt::Ended(outcome)),
        }
    }
}

enum Attempt {
    Ended(Outcome),
    Blocked(Blocked),
}
