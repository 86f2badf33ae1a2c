//! Decides when a member that does not answer is worth a line in the log: once the outage has
//! lasted a while, and rarely from then on.

use crate::transport::{CallError, Lane};
use quorate_seams::Moment;
use quorate_seams::sync::Mutex;
use std::collections::BTreeMap;
use std::time::Duration;

/// Directives for `tracing_subscriber::EnvFilter` that leave out what openraft logs about every
/// failed call, dozens of lines a second while a member is down, and about requests to it that fail
/// or are cancelled, which their callers know anyway. This crate logs an outage itself, with its reason.
pub const LOG_DIRECTIVES: &str =
    "openraft=error,openraft::replication::snapshot_transmitter=off,openraft::raft=off";

/// Shorter outages are not worth a line.
const REPORT_AFTER: Duration = Duration::from_secs(5);
/// How long it may take until a member that is started or restarted answers. Waiting that long is no reason to warn.
#[doc(hidden)]
pub const WARN_AFTER: Duration = Duration::from_secs(60);
/// How long a fault has to last before a message suggests a remedy that can lose data.
#[doc(hidden)]
pub const ADVISE_AFTER: Duration = Duration::from_secs(180);
/// Time between two warnings about one outage.
const REPORT_INTERVAL: Duration = Duration::from_secs(300);

/// The members whose last call has failed.
#[derive(Debug, Default)]
pub(crate) struct Outages(Mutex<BTreeMap<(u64, Lane), Outage>>);

#[derive(Clone, Copy, Debug)]
struct Outage {
    first: Moment,
    last: Moment,
    /// When the next line is due.
    due: Moment,
}

impl Outages {
    /// Records a failed call. Returns how long the outage has lasted if a line is due.
    pub(crate) fn failure(&self, member: u64, lane: Lane, now: Moment) -> Option<Duration> {
        let new = Outage { first: now, last: now, due: now + REPORT_AFTER };
        let mut outages = self.0.lock();
        let outage = outages.entry((member, lane)).or_insert(new);
        // Followers call nobody, so they do not see an outage end.
        if now - outage.last > REPORT_INTERVAL {
            *outage = new;
        }
        outage.last = now;
        (now >= outage.due).then(|| {
            let first_warning = outage.first + WARN_AFTER;
            outage.due = if now < first_warning { first_warning } else { now + REPORT_INTERVAL };
            now - outage.first
        })
    }

    /// Records a successful call.
    pub(crate) fn end(&self, member: u64, lane: Lane) {
        self.0.lock().remove(&(member, lane));
    }
}

/// Logs that the calls which `what` names have failed for this long.
pub(crate) fn log(what: &str, lasted: Duration, error: &CallError) {
    let line = format!("{what} have failed for {} s: {error}", lasted.as_secs());
    if lasted < WARN_AFTER {
        tracing::info!("{line}");
    } else if lasted < ADVISE_AFTER {
        tracing::warn!("{line}");
    } else {
        tracing::warn!(
            "{line}; if its data is lost and the cluster does not replace voters by itself, remove \
             it and let it join again"
        );
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn outage_log_lines_are_rate_limited() {
        let (outages, begin) = (Outages::default(), Moment::now());
        let lines = |member, tenths: std::ops::Range<u64>| -> Vec<u64> {
            let at = |tenth| begin + Duration::from_millis(tenth * 100);
            let due = tenths.filter_map(|tenth| outages.failure(member, Lane::Control, at(tenth)));
            due.map(|lasted| lasted.as_secs()).collect()
        };
        assert_eq!(lines(2, 0..7000), [5, 60, 360, 660]);
        assert!(lines(3, 7000..7040).is_empty(), "another member restarts");
        outages.end(2, Lane::Control);
        assert_eq!(lines(2, 7000..7100), [5], "a new outage");
        assert!(lines(3, 20_000..20_010).is_empty(), "it was not called in between");
    }
}
