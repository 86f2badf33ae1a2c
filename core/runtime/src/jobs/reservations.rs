//! The room that instances keep for a job while it waits.
//!
//! A reservation lasts as long as its call.

use super::link::Link;
use super::wire::Request;
use crate::InstanceInfo;
use futures::StreamExt;
use quorate_planner::unstable::Amounts;
use quorate_seams::{Task, spawn};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Semaphore;

/// Limits the reservations of a handle, since each takes a stream. Further ones wait for their turn, in order.
pub(super) struct Permits(Arc<Semaphore>);

impl Default for Permits {
    fn default() -> Self {
        Self(Arc::new(Semaphore::new(64)))
    }
}

/// The reservations of one job, which end when this is dropped.
pub(super) struct Reservations {
    pub(super) ticket: u64,
    /// By instance.
    calls: BTreeMap<String, Task<()>>,
}

impl Reservations {
    pub(super) fn new(ticket: u64) -> Self {
        Self { ticket, calls: BTreeMap::new() }
    }

    /// Asks an instance to keep room for at most `limit`, unless it does.
    pub(super) fn add(
        &mut self,
        link: &Link,
        permits: &Permits,
        instance: InstanceInfo,
        (weight, needs): (u64, Amounts),
        limit: Duration,
    ) {
        // No job that takes room is lighter than one of weight 1 without needs.
        let is_lightest = weight <= 1 && needs.is_empty();
        if is_lightest || self.calls.get(&instance.name).is_some_and(|call| !call.is_finished()) {
            return;
        }
        let request = Request::Reserve { ticket: self.ticket, weight, needs, limit };
        let link = link.clone();
        let permits = Arc::clone(&permits.0);
        let name = instance.name.clone();
        let call = spawn(async move {
            let _permit = permits.acquire().await;
            link.call(&instance, &request, &[]).next().await;
        });
        self.calls.insert(name, call);
    }
}
