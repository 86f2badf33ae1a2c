//! Where packets between machines are encrypted, this drops unencrypted ones that claim to come from a pod.

use crate::filter::{Net, is_in};
use crate::kernel::{
    AF_INET, NFT_MSG_DELTABLE, NFT_MSG_NEWCHAIN, NFT_MSG_NEWRULE, NFT_MSG_NEWTABLE, NLM_F_ACK,
    NLM_F_APPEND, NLM_F_CREATE,
};
use crate::message::Batch;
use crate::nftables::{
    CHAIN, CHAIN_HOOK, CHAIN_NAME, CHAIN_TYPE, Is, RULE_EXPRESSIONS, SOURCE, TABLE, Verdict, big,
    compare, head, interface_name, load_meta, transaction, verdict,
};
use crate::socket::{Socket, unless};
use rustix::io::Errno;
use std::io;

/// The hook before routing, and a priority before connection tracking.
const PREROUTING: u32 = 0;
const RAW: i32 = -300;
/// The key of the name of the interface on which a packet has arrived.
const INTERFACE: u32 = 6;

/// Accepts packets with source addresses in a net on these interfaces only, by a table of this name. Replaces the
/// former table.
pub(crate) fn set<'i>(
    table: &str,
    net: Net,
    interfaces: impl IntoIterator<Item = &'i str>,
) -> io::Result<()> {
    let (family, made) = (head(AF_INET, 0), NLM_F_CREATE | NLM_F_ACK);
    let of_table = |kind, batch: Batch| batch.add(kind, made, &family, |of| of.text(TABLE, table));
    let names = interfaces.into_iter().map(interface_name);
    Socket::filter()?.tell(&transaction(|batch| {
        // Deleting a table that does not exist fails: create it first.
        let batch = of_table(NFT_MSG_DELTABLE, of_table(NFT_MSG_NEWTABLE, batch));
        of_table(NFT_MSG_NEWTABLE, batch)
            .add(NFT_MSG_NEWCHAIN, made, &family, |of| {
                of.text(TABLE, table);
                of.text(CHAIN_NAME, "in");
                of.text(CHAIN_TYPE, "filter");
                of.nest(CHAIN_HOOK, |of| {
                    big(of, 1, PREROUTING);
                    of.put(2, &RAW.to_be_bytes());
                });
            })
            .add(NFT_MSG_NEWRULE, made | NLM_F_APPEND, &family, |of| {
                of.text(TABLE, table);
                of.text(CHAIN, "in");
                of.nest(RULE_EXPRESSIONS, |of| {
                    is_in(of, SOURCE, Is::Equal, net);
                    load_meta(of, 1, INTERFACE);
                    names.for_each(|name| compare(of, Is::Other, &name));
                    verdict(of, Verdict::Drop);
                });
            })
    }))
}

/// Accepts these packets on all interfaces again.
pub(crate) fn remove(table: &str) -> io::Result<()> {
    let gone = transaction(|batch| {
        batch.add(NFT_MSG_DELTABLE, NLM_F_ACK, &head(AF_INET, 0), |of| of.text(TABLE, table))
    });
    unless(Errno::NOENT, Socket::filter()?.tell(&gone))
}
