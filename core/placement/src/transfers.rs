//! Counts the replicas that change their owners, and logs one line for each rebalance, drain or failover.
//!
//! Every instance counts from its own view, so the line is there even if the controller is what has failed.

use crate::InstanceInfo;
use crate::context::Context;
use crate::follow::until;
use crate::keys::PRIMARY;
use crate::view::View;
use bytes::Bytes;
use quorate_types::LeaseId;
use std::collections::{BTreeMap, VecDeque};
use std::fmt::Write;
use std::sync::Arc;
use std::time::Duration;

/// Transfers belong together until there has been none for this long.
const QUIET: Duration = Duration::from_secs(1);
/// A longer series gets further lines.
const MAX_SERIES: Duration = Duration::from_secs(30);
const MAX_FORMER_SERVERS: usize = 64;
/// The most instances that one side of a line names.
const MAX_NAMES: usize = 8;

#[derive(Default)]
pub(crate) struct Transfers {
    /// The last owners of the replicas that have none, by item and replica.
    orphans: BTreeMap<Bytes, BTreeMap<u8, Arc<InstanceInfo>>>,
    /// An instance that stops serving releases its grants afterwards.
    former_servers: VecDeque<(LeaseId, Arc<InstanceInfo>)>,
    series: Series,
}

/// The transfers since the last line, by the names of instances.
#[derive(Default)]
struct Series {
    count: usize,
    from: BTreeMap<String, usize>,
    to: BTreeMap<String, usize>,
}

impl Transfers {
    pub(crate) fn server_has_left(&mut self, lease: LeaseId, info: Arc<InstanceInfo>) {
        self.former_servers.truncate(MAX_FORMER_SERVERS - 1);
        self.former_servers.push_front((lease, info));
    }

    pub(crate) fn item_is_gone(&mut self, key: &[u8]) {
        self.orphans.remove(key);
    }

    /// The changes since are unknown.
    pub(crate) fn forget_orphans(&mut self) {
        self.orphans.clear();
    }

    fn adopt(&mut self, key: &[u8], replica: u8) -> Option<Arc<InstanceInfo>> {
        let replicas = self.orphans.get_mut(key)?;
        let former = replicas.remove(&replica);
        if replicas.is_empty() {
            self.orphans.remove(key);
        }
        former
    }
}

impl View {
    /// Takes note of a replica's next owner, before the item has it.
    pub(crate) fn count_transfer(&mut self, key: &[u8], replica: u8, next: Option<LeaseId>) {
        let Some(item) = self.items.get(key).filter(|it| it.row.is_some() && replica != PRIMARY)
        else {
            return;
        };
        let owner = item.grant(replica).and_then(|grant| self.present_or_former(grant.lease));
        let Some(from) = owner.or_else(|| self.transfers.adopt(key, replica)) else { return };
        let Some(next) = next else {
            let replicas = self.transfers.orphans.entry(Bytes::copy_from_slice(key)).or_default();
            replicas.insert(replica, from);
            return;
        };
        if let Some(to) = self.present_or_former(next).filter(|to| to.name != from.name) {
            let series = &mut self.transfers.series;
            series.count += 1;
            *series.from.entry(from.name.clone()).or_default() += 1;
            *series.to.entry(to.name.clone()).or_default() += 1;
        }
    }

    fn present_or_former(&self, lease: LeaseId) -> Option<Arc<InstanceInfo>> {
        let former = || self.transfers.former_servers.iter().find(|(it, _)| *it == lease);
        let present = self.servers.get(lease).map(|server| &server.info);
        present.or_else(|| former().map(|(_, info)| info)).cloned()
    }
}

impl Context {
    /// Runs until it is dropped.
    pub(crate) async fn log_transfers(self: Arc<Self>) {
        let clock = self.instance.clock();
        let count = || self.view.borrow().transfers.series.count;
        loop {
            until(&self.view, |view| view.transfers.series.count > 0).await;
            let deadline = clock.now() + MAX_SERIES;
            let mut seen = 0;
            while seen != count() && clock.now() < deadline {
                seen = count();
                clock.sleep(QUIET).await;
            }
            let mut series = Series::default();
            self.view.send_if_modified(|view| {
                series = std::mem::take(&mut view.transfers.series);
                false
            });
            let Series { count, from, to } = series;
            let replicas = if count == 1 { "replica has" } else { "replicas have" };
            let text = format!(
                "placement {}: {count} {replicas} moved from {} to {}",
                self.name,
                list(&from),
                list(&to)
            );
            self.instance.options.event_log.log(clock, text);
        }
    }
}

/// The instances with the highest counts, such as `a (3), b (1)`.
fn list(counts: &BTreeMap<String, usize>) -> String {
    let mut counts: Vec<_> = counts.iter().collect();
    counts.sort_by_key(|(_, count)| std::cmp::Reverse(**count));
    let named = counts.iter().take(MAX_NAMES).map(|(name, count)| format!("{name} ({count})"));
    let mut text = named.collect::<Vec<_>>().join(", ");
    if counts.len() > MAX_NAMES {
        // Writing to a string cannot fail.
        let _ = write!(text, " and {} more", counts.len() - MAX_NAMES);
    }
    text
}
