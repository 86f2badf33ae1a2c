//! Reports the items whose owners change.

use crate::Owner;
use crate::context::Context;
use crate::view::{Subscription, View};
use bytes::Bytes;
use futures::stream::{self, BoxStream, StreamExt};
use quorate_types::Revision;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use tokio::sync::watch;

struct Changes {
    context: Arc<Context>,
    view: watch::Receiver<View>,
    subscription: Subscription,
    /// The items that may differ from what has been reported.
    due: BTreeSet<Bytes>,
    servers_revision: Revision,
    /// The items that have owners.
    reported: BTreeMap<Bytes, Vec<Owner>>,
}

impl Context {
    pub(crate) fn owner_changes(self: &Arc<Self>) -> BoxStream<'static, (Bytes, Vec<Owner>)> {
        let changes = Changes {
            context: self.clone(),
            view: self.view.subscribe(),
            subscription: self.view.borrow().subscribe(),
            due: BTreeSet::new(),
            servers_revision: Revision::NONE,
            reported: BTreeMap::new(),
        };
        stream::unfold(changes, async |mut changes| Some((changes.next().await?, changes))).boxed()
    }
}

impl Changes {
    /// `None` once the instance has stopped.
    async fn next(&mut self) -> Option<(Bytes, Vec<Owner>)> {
        loop {
            if self.due.is_empty() {
                self.collect();
            }
            if self.due.is_empty() {
                let stopped = self.context.wait(|_| false);
                tokio::select! {
                    biased;
                    _ = stopped => return None,
                    _ = self.view.changed() => {}
                }
            }
            while let Some(key) = self.due.pop_first() {
                let owners = self.view.borrow().owners_of(&key).unwrap_or_default();
                let former = if owners.is_empty() {
                    self.reported.remove(&key)
                } else {
                    self.reported.insert(key.clone(), owners.clone())
                };
                if former.unwrap_or_default() != owners {
                    return Some((key, owners));
                }
            }
        }
    }

    fn collect(&mut self) {
        let view = self.view.borrow_and_update();
        self.due = self.subscription.take();
        // An owner's labels may have changed, or it may have stopped serving.
        if self.servers_revision != view.servers_revision {
            self.servers_revision = view.servers_revision;
            self.due.extend(view.items.keys().cloned());
        }
    }
}
