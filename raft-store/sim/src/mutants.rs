//! A catalogue of deliberate bugs, which measures the checkers: they must find each of them.
//!
//! A bug is a switch in production code ([`quorate_seams::bug`]), which is only compiled in with the feature `mutants`.

use crate::{Mutant, mutant};

/// Every deliberate bug.
pub(crate) const CATALOGUE: &[Mutant] = &[
    mutant("log-skips-sync", "a group of the log is not synced"),
    mutant("log-ignores-failed-sync", "a failed sync counts as done"),
    mutant("log-skips-directory-sync", "names of segments are not synced"),
    mutant("log-acknowledges-before-writing", "callbacks run before the write"),
    mutant(
        "log-answers-a-lone-call-before-its-sync",
        "a lone entry is acknowledged before it is durable",
    ),
    mutant("log-forgets-vote", "a vote is kept in memory only"),
    mutant("log-forgets-truncation", "a truncation is kept in memory only"),
    mutant("log-reads-without-checksum", "recovery believes damaged frames"),
    mutant("log-takes-damage-for-a-torn-tail", "a bad last block is cut off like a torn write"),
    mutant("raft-votes-before-durable", "a vote is acknowledged before it is durable"),
    mutant("raft-acknowledges-before-durable", "an append is acknowledged before it is durable"),
    mutant("raft-purges-what-is-not-durable", "the log is purged before the state is durable"),
    mutant("raft-loses-an-entry-of-a-batch", "larger batches lose their third entry"),
    mutant("raft-reads-without-quorum", "a leader does not confirm its leadership before a read"),
    mutant(
        "raft-takes-itself-for-the-only-voter",
        "a leader with other voters answers reads without confirmation",
    ),
    mutant("raft-reads-before-applied", "a read does not wait until committed entries are applied"),
    mutant("raft-repeats-what-may-have-happened", "a write with an unknown outcome is retried"),
    mutant("raft-believes-any-incarnation", "a member with an emptied directory takes part"),
    mutant("raft-believes-a-disk-set-back", "a member whose disk was rolled back takes part"),
    mutant(
        "raft-believes-a-change-in-its-log",
        "a membership change is acknowledged before it is committed",
    ),
    mutant(
        "raft-gives-up-on-late-heartbeats",
        "a heartbeat has to be answered within its interval",
    ),
    mutant(
        "raft-takes-a-late-answer-for-consent",
        "a rolled-back disk starts if the others are far away",
    ),
    mutant(
        "raft-checks-its-disk-only-at-the-start",
        "a rolled-back disk that starts while it is cut off takes part",
    ),
    mutant("raft-takes-lost-for-refused", "a call without a reply counts as never sent"),
    mutant("raft-writes-an-outvoted-result", "a member keeps its own result of a command"),
    mutant("mvcc-compares-any-instead-of-all", "a compare on a range needs only one key"),
    mutant("mvcc-creates-anew-with-every-put", "the create revision is always the newest"),
    mutant(
        "mvcc-remembers-a-replaced-state",
        "after a snapshot a key is written over what it was before",
    ),
    mutant(
        "mvcc-overlooks-what-is-being-written",
        "entries are applied without the batch that is still being written",
    ),
    mutant("mvcc-compacts-what-is-live", "compaction removes values that are still current"),
    mutant("mvcc-compacts-one-too-far", "compaction sweeps its own revision too"),
    mutant("mvcc-past-read-sees-the-future", "a read at a revision sees the one after it"),
    mutant("mvcc-forgets-more", "a limited read never says that there is more"),
    mutant("watch-ignores-replaced-state", "watchers miss that a snapshot replaced the state"),
    mutant("watch-history-skips-one", "reading the history begins one revision late"),
    mutant("watch-passes-over-compaction", "a watch into compacted history goes on silently"),
    mutant("watch-splits-a-revision", "a long history is cut inside a revision"),
    mutant("watch-forgets-previous-value", "events from the history lack the previous value"),
    mutant("watch-loses-a-wakeup", "sometimes a publication wakes nobody"),
    mutant("watch-ring-forgets-silently", "a watcher behind the ring jumps ahead"),
    mutant("watch-set-skips-one", "one of the watches that share a registration misses a change"),
    mutant("watch-starts-early", "a watch from a future revision gets earlier events"),
    mutant(
        "watch-reports-before-its-start",
        "a watch from a future revision reports an earlier one",
    ),
    mutant("watch-progress-overtakes-events", "progress is reported while a watch catches up"),
    mutant("watch-drops-what-a-slow-client-missed", "what has left the ring is not delivered"),
    mutant("watch-repeats-a-revision", "the last of several revisions is delivered twice"),
    mutant("lease-expires-with-others", "leases that expire together share a revision"),
    mutant("lease-by-wall-clock", "leases expire by the wall clock"),
    mutant("lease-short-after-election", "a new leader does not give leases their whole time"),
    mutant("lease-leader-not-confirmed", "a deposed leader renews leases"),
    mutant("lease-renewal-shortens", "a renewal gives half of the time"),
    mutant("lease-renewed-after-report", "a lease is renewed while it is being ended"),
    mutant("lease-never-ends", "expired leases are never revoked"),
    mutant("lease-leaves-a-key-behind", "ending a lease leaves one of its keys"),
    mutant("mvcc-applies-a-repeat", "a retried request with an id is applied again"),
    mutant("mvcc-applies-by-chance", "apply draws a random number"),
];
