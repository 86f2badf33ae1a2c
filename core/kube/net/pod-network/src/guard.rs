//! Where packets between machines are encrypted, this drops unencrypted ones that claim to come from a pod.

use crate::ClusterCidrs;
use crate::filter::is_in;
use crate::nftables::{INPUT_NAME, Is, PREROUTING, SOURCE, Verdict, is_named, verdict};
use crate::own_table::OwnTable;
use std::collections::BTreeSet;
use std::io;

/// A priority before connection tracking.
const RAW: i32 = -300;

/// Accepts packets with source addresses of a cluster on these interfaces only, by a table of this name.
pub(crate) fn set(name: &str, cidrs: &ClusterCidrs, interfaces: &BTreeSet<&str>) -> io::Result<()> {
    let mut table = OwnTable::new(name);
    table.chain("in", "filter", PREROUTING, RAW);
    for range in cidrs.all() {
        table.rule(|of| {
            is_in(of, SOURCE, Is::Equal, range);
            interfaces.iter().for_each(|name| is_named(of, INPUT_NAME, Is::Other, name));
            verdict(of, Verdict::Drop);
        });
    }
    table.set()
}
