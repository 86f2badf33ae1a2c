//! Waits for the items of a draining instance to leave it.

use crate::Error;
use crate::context::Context;
use crate::follow::until;
use crate::records::Records;
use bytes::Bytes;
use quorate_types::LeaseId;
use std::collections::BTreeSet;
use std::time::Duration;

/// How often a drain checks whether what is left can move at all.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

impl Context {
    pub(crate) async fn drained(&self, lease: LeaseId) -> Result<(), Error> {
        let is_own = self.instance.state.borrow().registered()?.id == lease;
        // Once the record says so, the controller can give the instance nothing new.
        until(&self.view, |view| {
            let expects_record = is_own && view.should_serve(lease);
            view.servers.get(lease).map_or(!expects_record, |server| server.info.draining)
        })
        .await;
        let mut view = self.view.subscribe();
        let mut state = self.instance.state.subscribe();
        let changes = view.borrow().subscribe();
        let mut left = BTreeSet::new();
        let clock = self.instance.clock();
        let mut next_check = clock.now() + CHECK_INTERVAL;
        loop {
            for key in changes.take() {
                if self.view.borrow().item(&key).replica_of(lease).is_some() {
                    left.insert(key);
                } else if left.remove(&key) {
                    next_check = clock.now() + CHECK_INTERVAL;
                }
            }
            if left.is_empty() {
                return Ok(());
            }
            if clock.now() >= next_check || self.is_everybody_draining() {
                self.check_can_move(&left).await?;
                next_check = clock.now() + CHECK_INTERVAL;
            }
            tokio::select! {
                biased;
                _ = view.changed() => {}
                _ = state.changed() => {}
                () = clock.sleep(CHECK_INTERVAL) => {}
            }
        }
    }

    /// While this is false, an instance may be about to serve the placement.
    fn is_everybody_draining(&self) -> bool {
        let is_drained = |records: &Records| records.iter().all(|record| record.info.draining);
        let is_cluster_draining = is_drained(&self.instance.state.borrow().instances);
        is_cluster_draining && is_drained(&self.view.borrow().servers)
    }

    async fn check_can_move(&self, left: &BTreeSet<Bytes>) -> Result<(), Error> {
        let Some(first) = left.first() else { return Ok(()) };
        if left.iter().any(|key| self.view.borrow().item(key).moving.is_some()) {
            return Ok(());
        }
        let unplaced = &self.problems().await?.unplaced;
        if !left.iter().all(|key| unplaced.contains_key(key)) {
            return Ok(());
        }
        Err(Error::DrainBlocked {
            placement: self.name.to_string(),
            items: left.len(),
            key: self.item_type.describe(first),
            reason: unplaced[first].clone(),
        })
    }
}
