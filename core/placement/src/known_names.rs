//! Keeps the names of past instances, by which a drain tells a host that is down from a typing error.

use crate::instance::{Instance, State};
use crate::{keys, writes};
use bytes::Bytes;
use quorate_store::{Compare, Op, Txn};
use quorate_types::LeaseId;

/// How many names are kept beside those of the running instances.
const MAX_PAST_NAMES: usize = 1024;
/// The most names that one write changes.
const MAX_CHANGES: usize = 64;

impl State {
    pub(crate) fn knows(&self, name: &str) -> bool {
        self.names.contains_key(&keys::name(name)[..])
            || self.instances.named(name).next().is_some()
            || self.has_drain(name)
    }

    /// Deletes the oldest names if there are too many. Those of running instances become the newest.
    fn name_changes(&self) -> Vec<Op> {
        let running = self.instances.by_name();
        if self.names.len() <= running.len() + MAX_PAST_NAMES {
            return Vec::new();
        }
        let mut names: Vec<_> = self.names.iter().collect();
        names.sort_by_key(|(_, modified)| **modified);
        let changes = names.into_iter().take(MAX_CHANGES).map(|(key, modified)| {
            let name = String::from_utf8_lossy(&key[keys::NAMES.len()..]);
            if running.contains_key(&*name) {
                return record(&name);
            }
            Op::Txn(Txn::delete(key.clone()).when(Compare::mod_revision(key.clone(), *modified)))
        });
        changes.collect()
    }
}

impl Instance {
    pub(crate) async fn forget_old_names(&self) {
        let changes = self.state.borrow().name_changes();
        if !changes.is_empty() {
            self.write(Txn::ops(changes)).await;
        }
    }
}

pub(crate) fn record(name: &str) -> Op {
    writes::put(keys::name(name), Bytes::new(), LeaseId::NONE)
}
