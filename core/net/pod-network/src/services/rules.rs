//! The table of Services and its base chains, as netlink messages. The chains that choose a pod are in `chains`.

use super::chains::{SERVICE, choose, load_service, rule};
use super::claim::Claim;
use super::known::Change;
use super::machine::Machine;
use super::sets::{self, DOORS, DRAWS, ENDPOINTS, PASSED_OVER, SERVICES, element, end, key};
use crate::filter::{Net, POSTROUTING, SOURCE_NAT, is_in};
use crate::kernel::{AF_INET, NFT_MSG_DELCHAIN, NFT_MSG_DELRULE, NFT_MSG_NEWCHAIN, NLM_F_CREATE};
use crate::message::{Attributes, Batch};
use crate::nftables::{
    CHAIN, CHAIN_HOOK, CHAIN_NAME, CHAIN_TYPE, DESTINATION, Is, NETWORK, SOURCE, TABLE, Verdict,
    big, compare, expression, head, interface_name, load, load_meta, look_up, mask, tracked,
    verdict,
};
use std::net::Ipv4Addr;

/// The base chains, which packets enter at a hook.
const FROM_OTHERS: &str = "from-others";
const FROM_MACHINE: &str = "from-machine";
const WAY_BACK: &str = "way-back";
const FORWARDED: &str = "forwarded";
const RECEIVED: &str = "received";

/// The hooks in the order in which a packet passes them, and the priority of destination NAT.
const PREROUTING: u32 = 0;
const INPUT: u32 = 1;
const FORWARD: u32 = 2;
const OUTPUT: u32 = 3;
const DESTINATION_NAT: i32 = -100;

/// Keys and flags of a packet and of its connection.
const IIFNAME: u32 = 6;
const OIFNAME: u32 = 7;
const STATE: u32 = 0;
const IS_INVALID: u32 = 1;
const STATUS: u32 = 2;
const IPS_DST_NAT: u32 = 0x20;

/// Replaces the table by a new one, for a cluster with these addresses.
pub(super) fn create(batch: Batch, table: &str, claim: &Claim, net: Net) -> Batch {
    let batch = sets::create(claim.renew(batch, table), table);

    let batch = base(batch, table, FROM_OTHERS, ("nat", PREROUTING, DESTINATION_NAT));
    let batch = rule(batch, table, FROM_OTHERS, |of| {
        load_meta(of, 1, IIFNAME);
        expression(of, "lookup", |of| {
            of.text(1, DOORS);
            big(of, 2, 1);
            // Matches interfaces that are not in the set.
            big(of, 5, 1);
        });
        verdict(of, Verdict::Accept);
    });
    let batch = rule(batch, table, FROM_OTHERS, |of| {
        load(of, 1, NETWORK, (SOURCE, 4));
        look_up(of, PASSED_OVER, 1, None);
        verdict(of, Verdict::Accept);
    });
    let batch = base(batch, table, FROM_MACHINE, ("nat", OUTPUT, DESTINATION_NAT));
    let batch = [FROM_OTHERS, FROM_MACHINE].into_iter().fold(batch, |batch, chain| {
        rule(batch, table, chain, |of| {
            load_service(of, SERVICE);
            // The verdict goes to register 0.
            look_up(of, SERVICES, SERVICE, Some(0));
        })
    });
    let batch = base(batch, table, WAY_BACK, ("nat", POSTROUTING, SOURCE_NAT.cast_signed()));

    // Drops responses of pods that are not translated back, because they do not fit the state of their connection.
    [(FORWARDED, FORWARD), (RECEIVED, INPUT)].into_iter().fold(batch, |batch, (chain, hook)| {
        rule(base(batch, table, chain, ("filter", hook, 0)), table, chain, |of| {
            tracked(of, STATE, IS_INVALID);
            is_in(of, SOURCE, Is::Equal, net);
            verdict(of, Verdict::Drop);
        })
    })
}

/// Adapts the rules to this machine's current network.
pub(super) fn follow(
    mut batch: Batch,
    table: &str,
    net: Net,
    before: &Machine,
    now: &Machine,
) -> Batch {
    for (doors, there) in [(&before.doors - &now.doors, false), (&now.doors - &before.doors, true)]
    {
        batch = doors.iter().fold(batch, |batch, door| {
            element(batch, table, there, (DOORS, &interface_name(door)), |_| {})
        });
    }
    if (&before.bridge, before.node) == (&now.bridge, now.node) {
        return batch;
    }
    let batch = batch.add(NFT_MSG_DELRULE, 0, &head(AF_INET, 0), |of| {
        of.text(TABLE, table);
        of.text(CHAIN, WAY_BACK);
    });
    let bridge = interface_name(&now.bridge);
    let by_bridge = |of: &mut Attributes<'_>, is: Is| {
        load_meta(of, 1, OIFNAME);
        compare(of, is, &bridge);
    };
    // Clients outside the cluster with a pod of this machine: its responses come back through this machine anyway.
    let batch = rule(batch, table, WAY_BACK, |of| {
        by_bridge(of, Is::Equal);
        is_in(of, SOURCE, Is::Other, net);
        verdict(of, Verdict::Accept);
    });
    // Clients that are pods, with a pod of another machine: the same holds for its responses.
    let batch = rule(batch, table, WAY_BACK, |of| {
        by_bridge(of, Is::Other);
        load(of, 1, NETWORK, (SOURCE, 4));
        mask(of, [255, 255, 128, 0]);
        compare(of, Is::Equal, &[net[0], net[1], 0, 0]);
        verdict(of, Verdict::Accept);
    });
    let is_ours = |of: &mut Attributes<'_>| {
        tracked(of, STATUS, IPS_DST_NAT);
        is_in(of, DESTINATION, Is::Equal, net);
    };
    // Pods on the same bridge would respond to each other directly, and the client would not recognise the address.
    let batch = rule(batch, table, WAY_BACK, |of| {
        is_ours(of);
        by_bridge(of, Is::Equal);
        expression(of, "masq", |_| {});
    });
    let Some(node) = now.node else { return batch };
    rule(batch, table, WAY_BACK, |of| {
        is_ours(of);
        expression(of, "immediate", |of| {
            big(of, 1, 1);
            of.nest(2, |of| of.put(1, &node.octets()));
        });
        expression(of, "nat", |of| {
            for (kind, value) in [(1, 0), (2, u32::from(AF_INET)), (3, 1)] {
                big(of, kind, value);
            }
        });
    })
}

/// Excludes the connections of a pod from these rules, or includes them again.
pub(super) fn pass_over(batch: Batch, table: &str, pod: Ipv4Addr, there: bool) -> Batch {
    element(batch, table, there, (PASSED_OVER, &pod.octets()), |_| {})
}

/// The messages for a change of a Service.
pub(super) fn write(batch: Batch, table: &str, change: Change) -> Batch {
    match change {
        Change::Chain { choice, there: true } => choose(batch, table, choice),
        Change::Chain { choice, there: false } => {
            batch.add(NFT_MSG_DELCHAIN, 0, &head(AF_INET, 0), |of| {
                of.text(TABLE, table);
                of.text(CHAIN_NAME, &choice.name());
            })
        }
        Change::Pod { port, number, pod, there } => {
            let key = [&key(port)[..], &number.to_ne_bytes()].concat();
            element(batch, table, there, (ENDPOINTS, &key), |of| of.put(1, &end(pod)))
        }
        Change::Draw { port, drawn, number, there } => {
            let key = [&key(port)[..], &drawn.to_ne_bytes()].concat();
            element(batch, table, there, (DRAWS, &key), |of| of.put(1, &number.to_ne_bytes()))
        }
        Change::Port { port, choice, there } => {
            element(batch, table, there, (SERVICES, &key(port)), |of| {
                of.nest(2, |of| {
                    // The verdict `goto`.
                    big(of, 1, (-4_i32).cast_unsigned());
                    of.text(2, &choice.name());
                });
            })
        }
    }
}

/// A chain that packets enter at a hook, in the order of the chains' priorities.
fn base(batch: Batch, table: &str, chain: &str, (kind, hook, priority): (&str, u32, i32)) -> Batch {
    batch.add(NFT_MSG_NEWCHAIN, NLM_F_CREATE, &head(AF_INET, 0), |of| {
        of.text(TABLE, table);
        of.text(CHAIN_NAME, chain);
        of.text(CHAIN_TYPE, kind);
        of.nest(CHAIN_HOOK, |of| {
            big(of, 1, hook);
            big(of, 2, priority.cast_unsigned());
        });
    })
}
