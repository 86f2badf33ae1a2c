//! `put` and `range`: members in this process, as an application embeds them.

use super::Options;
use super::data::{KEYS, VALUE_BYTES, key, value};
use super::load::print_samples;
use crate::Outcome;
use crate::figure::counted;
use quorate_member::{Member, MemberOptions};
use quorate_seams::{OsRandom, Random, Seams, unused_loopback};
use quorate_store::{Op, RangeRequest, SharedStore, Txn};
use quorate_types::{ClusterId, MemberId};
use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

/// Durable puts.
pub(super) async fn put(options: &Options) -> Outcome<()> {
    let put = |store: SharedStore, number: u64| async move {
        store.txn(Txn::put(key(number % KEYS), value(VALUE_BYTES))).await?;
        Ok(())
    };
    measure(options, "put", 256, 0, put).await?;
    measure(options, "put", 1, 0, put).await
}

/// Linearizable reads of one key.
pub(super) async fn range(options: &Options) -> Outcome<()> {
    let read = |store: SharedStore, _| async move {
        let found = store.range(RangeRequest::key(key(OsRandom.below(KEYS)))).await?;
        if found.kvs.len() == 1 { Ok(()) } else { Err("a key is missing".into()) }
    };
    measure(options, "linearizable read", 64, KEYS, read).await
}

/// Sends requests to the leader of one member, and to that of three.
async fn measure<F: Future<Output = Outcome<()>> + Send + 'static>(
    options: &Options,
    name: &str,
    clients: u64,
    initial_keys: u64,
    request: fn(SharedStore, u64) -> F,
) -> Outcome<()> {
    for members in [1, 3] {
        let dir = tempfile::tempdir_in(&options.dir)?;
        let cluster = start(dir.path(), members, |options| options).await?;
        for first in (0..initial_keys).step_by(100) {
            let puts = (first..first + 100).map(|number| Op::put(key(number), value(VALUE_BYTES)));
            cluster[0].store().txn(Txn::ops(puts)).await?;
        }
        let (load, mut samples) = (options.load(clients), Vec::new());
        for _ in 0..options.rounds {
            let store = cluster[0].store();
            samples.push(load.run(move |number| request(store.clone(), number)).await?);
        }
        let name =
            format!("{name}, {}, {}", counted(clients, "client"), counted(members, "member"));
        print_samples(&name, &samples);
        for member in cluster {
            member.shutdown().await?;
        }
    }
    Ok(())
}

/// Starts a cluster in a directory and waits for its leader, which is first in the result.
pub(crate) async fn start(
    root: &Path,
    members: usize,
    adapt: impl Fn(MemberOptions) -> MemberOptions,
) -> Outcome<Vec<Member>> {
    let addresses = unused_loopback(members)?;
    let peers: BTreeMap<MemberId, String> =
        (1..).map(MemberId).zip(addresses.iter().map(ToString::to_string)).collect();
    let mut started = Vec::new();
    for (id, listen) in (1..).map(MemberId).zip(addresses) {
        let dir = root.join(format!("member-{id}"));
        let options = MemberOptions::new(ClusterId(7), id, dir, listen).peers(peers.clone());
        // Nothing is compacted, because that would take time from the next measurement.
        let options = options.quota(1 << 40);
        started.push(Member::start(adapt(options), Seams::system()).await?);
    }
    for member in &started {
        member.wait_ready(Duration::from_secs(30)).await?;
    }
    let leader = started[0].wait_ready(Duration::from_secs(5)).await?.leader;
    started.sort_by_key(|member| Some(member.id()) != leader);
    Ok(started)
}
