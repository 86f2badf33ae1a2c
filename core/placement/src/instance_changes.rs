//! Reports the instances that join and leave.

use crate::instance::State;
use crate::{InstanceInfo, Registration};
use futures::stream::{self, BoxStream, StreamExt};
use quorate_types::LeaseId;
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use tokio::sync::watch;

/// What has happened to an instance, with its latest record.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub enum InstanceChange {
    /// It has a lease, and had none before.
    Joined(InstanceInfo),
    /// It has a new lease, and this instance did not see it without one.
    Restarted(InstanceInfo),
    /// Its lease has ended after a drain, as in an orderly stop.
    Stopped(InstanceInfo),
    /// Its lease has ended without a drain.
    Lost(InstanceInfo),
}

struct Changes {
    state: watch::Receiver<State>,
    reported: BTreeMap<String, (LeaseId, Arc<InstanceInfo>)>,
    due: VecDeque<InstanceChange>,
}

impl Registration {
    /// Reports each live instance as joined, and then every change. The stream is silent while this instance is cut off,
    /// and ends when it stops. It skips what was undone before it was read.
    #[must_use]
    pub fn instance_changes(&self) -> BoxStream<'static, InstanceChange> {
        let mut state = self.instance().state.subscribe();
        state.mark_changed();
        let changes = Changes { state, reported: BTreeMap::new(), due: VecDeque::new() };
        stream::unfold(changes, async |mut changes| Some((changes.next().await?, changes))).boxed()
    }
}

impl Changes {
    async fn next(&mut self) -> Option<InstanceChange> {
        while self.due.is_empty() {
            if self.state.borrow().is_stopped {
                return None;
            }
            self.state.changed().await.ok()?;
            self.collect();
        }
        self.due.pop_front()
    }

    fn collect(&mut self) {
        let state = self.state.borrow_and_update();
        if state.registered().is_err() || state.progress.check().is_err() {
            return;
        }
        let mut former = std::mem::take(&mut self.reported);
        for record in state.instances.by_name().values() {
            let info = || (*record.info).clone();
            match former.remove(&record.info.name) {
                None => self.due.push_back(InstanceChange::Joined(info())),
                Some((lease, _)) if lease != record.lease => {
                    self.due.push_back(InstanceChange::Restarted(info()));
                }
                Some(_) => {}
            }
            self.reported.insert(record.info.name.clone(), (record.lease, record.info.clone()));
        }
        for (_, info) in former.into_values() {
            let gone = if info.draining { InstanceChange::Stopped } else { InstanceChange::Lost };
            self.due.push_back(gone((*info).clone()));
        }
    }
}
