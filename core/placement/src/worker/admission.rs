//! Admits a task to the instance's resources, or refuses its item until there is room.
//!
//! A refusal is stored as a failure, which keeps the item off this instance with a controller of any
//! release. It lasts while the room is lacking, so a controller that knows too little does not try again.

use super::driver::Driver;
use crate::item::{Failure, Item, Row};
use crate::records::encode;
use crate::unstable::{Reservation, Shortage};
use crate::writes;
use quorate_planner::unstable::Amounts;
use quorate_seams::{Backoff, entropy, timeout};
use std::pin::pin;
use std::time::Duration;

/// How long a refusal lasts at least, so that an item which keeps losing the room causes few writes.
const BACKOFF: Backoff =
    Backoff { base: Duration::from_millis(250), limit: Duration::from_secs(10) };
/// How long freed room is kept for a replica without an owner. Jobs would take it before the grant comes.
const KEEP_ROOM_FOR: Duration = Duration::from_secs(3);

impl Driver {
    /// The inner value is `None` for a task that needs nothing. The outer error is the policy's.
    pub(super) fn admit(
        &self,
        row: &Row,
    ) -> Result<Result<Option<Box<Reservation>>, Shortage>, String> {
        let needs = self.needs(row)?;
        if needs.is_empty() {
            return Ok(Ok(None));
        }
        Ok(self.context.inventory.admit(&needs).map(|reservation| Some(Box::new(reservation))))
    }

    pub(super) fn needs(&self, row: &Row) -> Result<Amounts, String> {
        self.context.item_type.needs_of_row(&self.key, row)
    }

    /// Gives the replica back, and keeps the item off this instance.
    pub(super) async fn refuse(&self, shortage: Shortage) {
        let context = &self.context;
        let count = self.worker.refusals.lock().add(&self.key, context.instance.clock().now());
        let item = context.item_type.describe(&self.key);
        tracing::debug!(placement = &*context.name, item, count, %shortage, "refusing an item");
        let failure = Failure {
            instance: context.instance.options.info.name.clone(),
            message: shortage.to_string(),
            count,
            lacking: Some(shortage.resource),
            ..Failure::default()
        };
        let key = context.keys.failure(&self.key, self.lease);
        self.give_up(Some(writes::put(key, encode(&failure), self.lease))).await;
    }

    /// Ends a refusal once the item would be admitted, or is gone.
    pub(super) async fn wait_for_room(&self, refusal: &Failure) {
        let clock = self.context.instance.clock();
        let mut room = pin!(async {
            clock.sleep(BACKOFF.delay(refusal.count, entropy())).await;
            self.room().await
        });
        let reservation = loop {
            tokio::select! {
                biased;
                // A hand-over may have crossed the refusal.
                () = self.until(|item| item.replica_of(self.lease).is_some()) => {
                    self.give_up(None).await;
                }
                reservation = &mut room => break reservation,
            }
        };
        let replicas = self.context.asked_replicas(&self.key).unwrap_or(0);
        let is_settled = |item: &Item| {
            item.grants.len() >= replicas || item.row.is_none() || item.involves(self.lease)
        };
        let kept = reservation.filter(|_| self.item().grants.len() < replicas);
        self.delete_failure(refusal).await;
        if kept.is_some() {
            timeout(clock, KEEP_ROOM_FOR, self.until(is_settled)).await;
        }
    }

    /// Reserves what the item needs by then. `None` if it is removed, or its needs are unknown.
    async fn room(&self) -> Option<Reservation> {
        loop {
            let row = self.item().row.clone()?;
            let needs = self.needs(&row).ok()?;
            tokio::select! {
                biased;
                () = self.until(|item| item.row.as_ref() != Some(&row)) => {}
                reservation = self.context.inventory.admit_when_free(&needs) => {
                    return Some(reservation);
                }
            }
        }
    }
}
