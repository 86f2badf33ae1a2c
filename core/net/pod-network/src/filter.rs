//! Rules of nftables for packets of pods to and from addresses beyond the cluster: they are masqueraded and forwarded.
//!
//! Programs such as Docker set the policy of the chain `FORWARD` to drop whatever they do not know. Its table belongs
//! to `iptables`; the rules added there have the bridge's name as their comment.

use crate::kernel::{
    AF_INET, NFT_MSG_DELRULE, NFT_MSG_DELTABLE, NFT_MSG_GETRULE, NFT_MSG_NEWCHAIN, NFT_MSG_NEWRULE,
    NFT_MSG_NEWTABLE, NLM_F_ACK, NLM_F_APPEND, NLM_F_CREATE, NLM_F_DUMP,
};
use crate::message::{Attributes, Batch, part};
use crate::nftables::{
    CHAIN, CHAIN_HOOK, CHAIN_NAME, CHAIN_TYPE, DESTINATION, Is, NETWORK, RULE_EXPRESSIONS,
    RULE_HANDLE, RULE_USERDATA, SOURCE, TABLE, Verdict, big, compare, expression, head, load,
    transaction, verdict,
};
use crate::socket::{Socket, unless};
use rustix::io::Errno;
use std::io;

/// The hook after routing, and the priority of source NAT.
pub(crate) const POSTROUTING: u32 = 4;
pub(crate) const SOURCE_NAT: u32 = 100;

/// The table and chain of `iptables` that all forwarded packets pass.
const FORWARD: (&str, &str) = ("filter", "FORWARD");

/// Addresses that share their first two bytes.
pub(crate) type Net = [u8; 2];

/// Masquerades packets of pods in a net to addresses outside it, by a table of this name.
pub(crate) fn translate(name: &str, net: Net) -> io::Result<()> {
    let socket = Socket::filter()?;
    if !rules(&socket, (name, "out"))?.is_empty() {
        return Ok(());
    }
    let made = NLM_F_CREATE | NLM_F_ACK;
    socket.tell(&transaction(|batch| {
        batch
            .add(NFT_MSG_NEWTABLE, made, &head(AF_INET, 0), |of| of.text(TABLE, name))
            .add(NFT_MSG_NEWCHAIN, made, &head(AF_INET, 0), |of| {
                of.text(TABLE, name);
                of.text(CHAIN_NAME, "out");
                of.text(CHAIN_TYPE, "nat");
                of.nest(CHAIN_HOOK, |of| {
                    big(of, 1, POSTROUTING);
                    big(of, 2, SOURCE_NAT);
                });
            })
            .add(NFT_MSG_NEWRULE, made | NLM_F_APPEND, &head(AF_INET, 0), |of| {
                of.text(TABLE, name);
                of.text(CHAIN, "out");
                of.nest(RULE_EXPRESSIONS, |of| {
                    is_in(of, SOURCE, Is::Equal, net);
                    is_in(of, DESTINATION, Is::Other, net);
                    expression(of, "masq", |_| {});
                });
            })
    }))
}

/// Makes `iptables` accept what pods of a net send and receive. If the chain does not exist, nothing blocks these
/// packets.
pub(crate) fn admit(name: &str, net: Net) -> io::Result<()> {
    let socket = Socket::filter()?;
    if !own(&socket, name)?.is_empty() {
        return Ok(());
    }
    let rule = |batch: Batch, side| {
        let flags = NLM_F_CREATE | NLM_F_APPEND | NLM_F_ACK;
        batch.add(NFT_MSG_NEWRULE, flags, &head(AF_INET, 0), |of| {
            of.text(TABLE, FORWARD.0);
            of.text(CHAIN, FORWARD.1);
            of.nest(RULE_EXPRESSIONS, |of| {
                is_in(of, side, Is::Equal, net);
                verdict(of, Verdict::Accept);
            });
            of.put(RULE_USERDATA, &comment(name));
        })
    };
    let added = socket.tell(&transaction(|batch| rule(rule(batch, SOURCE), DESTINATION)));
    unless(Errno::NOENT, added)
}

/// Removes all rules of this name.
pub(crate) fn remove(name: &str) -> io::Result<()> {
    let socket = Socket::filter()?;
    let table = transaction(|batch| {
        batch.add(NFT_MSG_DELTABLE, NLM_F_ACK, &head(AF_INET, 0), |of| of.text(TABLE, name))
    });
    unless(Errno::NOENT, socket.tell(&table))?;
    for handle in own(&socket, name)? {
        let rule = transaction(|batch| {
            batch.add(NFT_MSG_DELRULE, NLM_F_ACK, &head(AF_INET, 0), |of| {
                of.text(TABLE, FORWARD.0);
                of.text(CHAIN, FORWARD.1);
                of.put(RULE_HANDLE, &handle);
            })
        });
        unless(Errno::NOENT, socket.tell(&rule))?;
    }
    Ok(())
}

/// The handles of the rules in `iptables`' chain that have this name as their comment.
fn own(socket: &Socket, name: &str) -> io::Result<Vec<Vec<u8>>> {
    let comment = comment(name);
    let mut rules = rules(socket, FORWARD)?;
    rules.retain(|(_, said)| *said == comment);
    Ok(rules.into_iter().map(|(handle, _)| handle).collect())
}

/// The handles and comments of a chain's rules.
fn rules(socket: &Socket, (table, chain): (&str, &str)) -> io::Result<Vec<(Vec<u8>, Vec<u8>)>> {
    let all = Batch::default().add(NFT_MSG_GETRULE, NLM_F_DUMP, &head(AF_INET, 0), |of| {
        of.text(TABLE, table);
        of.text(CHAIN, chain);
    });
    let mut found = Vec::new();
    let heard = socket.ask(&all, |kind, body| {
        let rule = body.get(4..).unwrap_or_default();
        let part = |wanted| part(rule, wanted).map(<[u8]>::to_vec);
        if kind == NFT_MSG_NEWRULE
            && let Some(handle) = part(RULE_HANDLE)
        {
            found.push((handle, part(RULE_USERDATA).unwrap_or_default()));
        }
    });
    unless(Errno::NOENT, heard)?;
    Ok(found)
}

/// Continues a rule if the packet's address (`side`) is in the net, or if it is not.
pub(crate) fn is_in(of: &mut Attributes<'_>, side: u32, is: Is, net: Net) {
    load(of, 1, NETWORK, (side, 2));
    compare(of, is, &net);
}

/// A comment in the format of `nft` and `iptables`.
fn comment(name: &str) -> Vec<u8> {
    let length = u8::try_from(name.len() + 1).unwrap_or(u8::MAX);
    [0, length].into_iter().chain(name.bytes()).chain([0]).collect()
}
