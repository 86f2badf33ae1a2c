//! Records the calls of instances, and can make the voters look like those of release 0.4.0.

use bytes::Bytes;
use quorate_seams::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

/// The first bytes of the protobuf fields of some calls.
const POLL: u8 = (3 << 3) | 2;
const WATCH: u8 = (7 << 3) | 2;
/// How the report of a voter ends since release 0.5.
const IS_SUPPORTED: [u8; 2] = [5 << 3, 1];

#[derive(Debug, Default)]
pub(crate) struct Calls {
    /// The voter and the first byte of each call but polls.
    sent: Mutex<Vec<(u64, u8)>>,
    /// Whether the reports of voters look like those of release 0.4.
    pub(crate) are_voters_old: AtomicBool,
}

impl Calls {
    /// Returns what happens to the replies to this request.
    pub(crate) fn record(&self, to: u64, request: &[u8]) -> fn(Bytes) -> Bytes {
        // The call follows the lineage and, unless it is zero, the revision that was seen.
        let mut at = 2 + usize::from(request[1]);
        if request[at] == 2 << 3 {
            at += 2 + request[at + 1..].iter().take_while(|byte| **byte >= 0x80).count();
        }
        let call = request[at];
        if call != POLL {
            self.sent.lock().push((to, call));
        }
        if call == POLL && self.are_voters_old.load(Relaxed) {
            return as_old_report;
        }
        std::convert::identity
    }

    /// How many calls there were since the record was last taken.
    pub(crate) fn take_count(&self) -> usize {
        std::mem::take(&mut *self.sent.lock()).len()
    }

    /// The voters at which watches were opened since the record was last taken.
    pub(crate) fn take_watches(&self) -> Vec<u64> {
        let sent = std::mem::take(&mut *self.sent.lock());
        sent.into_iter().filter(|(_, call)| *call == WATCH).map(|(to, _)| to).collect()
    }
}

fn as_old_report(report: Bytes) -> Bytes {
    [report.strip_suffix(&IS_SUPPORTED).unwrap(), &[IS_SUPPORTED[0], 0]].concat().into()
}
