//! Which instances have come and gone, as this one has seen it. Pure.
//!
//! The store does not say why a lease has ended. An instance that stops in order drains first, so one that has not is lost.

use crate::InstanceInfo;
use crate::records::Records;
use quorate_seams::Monotonic;
use quorate_types::LeaseId;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

/// How long an instance that is gone is remembered, unless there are too many.
const KEEP_FOR: Duration = Duration::from_hours(1);
const MAX_GONE: usize = 256;

#[derive(Default)]
pub(crate) struct PresenceTracker {
    /// Whether no record has changed since the last comparison.
    pub(crate) is_current: bool,
    /// By name, as of the last comparison; `None` before the first.
    present: Option<BTreeMap<String, Presence>>,
    /// By name.
    gone: BTreeMap<String, (Arc<InstanceInfo>, Monotonic)>,
}

struct Presence {
    lease: LeaseId,
    info: Arc<InstanceInfo>,
}

impl PresenceTracker {
    /// Returns a sentence for each change since the last call. Those that were there before `own` have not joined.
    pub(crate) fn compare(&mut self, records: &Records, own: &str, now: Monotonic) -> Vec<String> {
        if std::mem::replace(&mut self.is_current, true) {
            return Vec::new();
        }
        let records = records.by_name();
        let count = records.len();
        let is_first = self.present.is_none();
        let mut earlier = self.present.take().unwrap_or_default();
        let mut present = BTreeMap::new();
        let mut lines = Vec::new();
        for (name, record) in records {
            let info = Arc::clone(&record.info);
            let was_gone = self.gone.remove(name).is_some();
            let change = match earlier.remove(name) {
                None if is_first && name != own => None,
                None if was_gone => Some("is back"),
                None => Some("has joined"),
                Some(before) if before.lease != record.lease => Some("is back"),
                Some(before) if before.info.draining == info.draining => None,
                Some(_) if info.draining => Some("is draining"),
                Some(_) => Some("takes work again"),
            };
            lines.extend(change.map(|change| sentence(&info, change, count)));
            present.insert(name.to_owned(), Presence { lease: record.lease, info });
        }
        for (name, Presence { info, .. }) in earlier {
            let change = if info.draining {
                "has stopped"
            } else {
                "is lost: its lease has ended without a drain"
            };
            lines.push(sentence(&info, change, count));
            self.gone.insert(name, (info, now));
        }
        self.present = Some(present);
        self.forget_oldest();
        lines
    }

    /// The last records of the instances that are gone, each with the time since.
    pub(crate) fn gone(&self, now: Monotonic) -> Vec<(InstanceInfo, Duration)> {
        let gone = self.gone.values().map(|(info, at)| ((**info).clone(), now - *at));
        gone.filter(|(_, time)| *time < KEEP_FOR).collect()
    }

    /// For an instance that an operator has removed.
    pub(crate) fn forget(&mut self, name: &str) {
        self.gone.remove(name);
    }

    fn forget_oldest(&mut self) {
        while self.gone.len() > MAX_GONE
            && let Some(oldest) = self.gone.iter().min_by_key(|(_, (_, at))| *at)
        {
            let name = oldest.0.clone();
            self.gone.remove(&name);
        }
    }
}

fn sentence(info: &InstanceInfo, change: &str, count: usize) -> String {
    format!("instance {} at {} {change} (live instances: {count})", info.name, info.address)
}
