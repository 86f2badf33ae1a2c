//! Guarantees of watches: events are ordered, unique and complete, no revision is split, and previous values are
//! correct.
//!
//! Order and progress are checked when batches arrive. The check here compares everything that a watch has delivered
//! during its lifetime with the history.

use crate::history::{Findings, Recorded, WatchRecord};
use quorate_store::Event;

/// Compares every watch with the history.
pub(crate) fn check(recorded: &Recorded, findings: &Findings) {
    for watch in &recorded.watches {
        let expected = expected(recorded, watch);
        if watch.events.iter().eq(expected.iter().copied()) {
            continue;
        }
        let differ = watch.events.iter().zip(&expected).position(|(a, b)| a != *b);
        let at = differ.unwrap_or(watch.events.len().min(expected.len()));
        findings.violation(format!(
            "{} up to {}: {} events, expected {}; they differ at {at}: {:?}, expected {:?}",
            watch.name,
            watch.upto,
            watch.events.len(),
            expected.len(),
            watch.events.get(at),
            expected.get(at)
        ));
    }
}

fn expected<'a>(recorded: &'a Recorded, watch: &WatchRecord) -> Vec<&'a Event> {
    if watch.upto < watch.from {
        return Vec::new();
    }
    let changes = recorded.changes.range(watch.from..=watch.upto);
    let events = changes.flat_map(|(_, change)| &change.events);
    events.filter(|event| watch.range.contains(&event.kv.key)).collect()
}
