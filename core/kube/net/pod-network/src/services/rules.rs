//! The table of Services and its base chains, as netlink messages. The chains that choose a pod are in `chains`.

use super::chains::{SERVICE, UPDATE, choose, load_service};
use super::claim::Claim;
use super::installed::Change;
use super::machine::Machine;
use super::sets::{
    self, DRAWS, ENDPOINTS, FORWARDING, HAIRPINS, NO_ENDPOINTS, PASSED_OVER, SERVICES,
    SERVICES_FOR_PODS, element, end, key,
};
use super::shield::reject;
use super::{ServicePort, redirects};
use crate::ClusterCidrs;
use crate::filter::is_in;
use crate::kernel::{AF_INET, NFT_MSG_DELCHAIN, NFT_MSG_DELRULE};
use crate::message::{Attributes, Batch, Fill};
use crate::nftables::{
    CHAIN, CHAIN_NAME, DESTINATION, FORWARD, INPUT, INPUT_NAME, IPS_DST_NAT, IS_INVALID, IS_NEW,
    Is, NETWORK, OUTPUT, OUTPUT_NAME, POSTROUTING, PREROUTING, SOURCE, SOURCE_NAT, STATE, STATUS,
    TableId, Verdict, big, constant, expression, interface_name, is_named, load, load_meta,
    look_up, numeric, tracked, verdict,
};
use std::net::Ipv4Addr;

/// The base chains, which packets enter at a hook.
const FROM_OTHERS: &str = "from-others";
const FROM_MACHINE: &str = "from-machine";
const WAY_BACK: &str = "way-back";
const FORWARDED: &str = "forwarded";
const RECEIVED: &str = "received";

/// The priorities of NAT. Destinations are translated before the usual -100, where Docker takes the ports that it
/// publishes on all local addresses.
pub(super) const DESTINATION_NAT: i32 = -110;
pub(super) const BEFORE_NAT: i32 = DESTINATION_NAT - 10;

/// How long a caller stays in the set by which hairpins are found, in milliseconds.
const HAIRPIN_MILLIS: u64 = 1000;

/// What the rules of a cluster depend on for as long as they exist.
#[derive(Debug)]
pub(super) struct Layout {
    pub(super) table: String,
    pub(super) bridge: String,
    pub(super) cidrs: ClusterCidrs,
    /// Whether responses from one pod of the bridge to another one pass the rules.
    pub(super) has_detour: bool,
}

impl Layout {
    pub(super) fn table(&self) -> TableId<'_> {
        TableId::ipv4(&self.table)
    }
}

/// Replaces the table by a new one.
pub(super) fn create(batch: Batch, layout: &Layout, claim: &Claim) -> Batch {
    let (table, cidrs) = (layout.table(), &layout.cidrs);
    let batch = sets::create(claim.renew(batch, table), table);
    let serve = |of: &mut Attributes<'_>, services: &str| {
        load_service(of, SERVICE);
        // The verdict goes to register 0.
        look_up(of, services, SERVICE, Some(0));
    };

    let batch = table.base(batch, FROM_OTHERS, ("nat", PREROUTING, DESTINATION_NAT));
    let batch = table.rule(batch, FROM_OTHERS, |of| {
        load_meta(of, 1, INPUT_NAME);
        expression(of, "lookup", |of| {
            of.text(1, FORWARDING);
            big(of, 2, 1);
            // Matches interfaces that are not in the set.
            big(of, 5, 1);
        });
        verdict(of, Verdict::Accept);
    });
    let batch = table.rule(batch, FROM_OTHERS, |of| {
        load(of, 1, NETWORK, (SOURCE, 4));
        look_up(of, PASSED_OVER, 1, None);
        verdict(of, Verdict::Accept);
    });
    let batch = table.rule(batch, FROM_OTHERS, |of| serve(of, SERVICES));
    let batch = cidrs.pods().iter().fold(batch, |batch, pods| {
        table.rule(batch, FROM_OTHERS, |of| {
            is_in(of, SOURCE, Is::Equal, *pods);
            serve(of, SERVICES_FOR_PODS);
        })
    });
    let batch = table.base(batch, FROM_MACHINE, ("nat", OUTPUT, DESTINATION_NAT));
    let batch = table.rule(batch, FROM_MACHINE, |of| serve(of, SERVICES));
    // The kernel passes only what is still untranslated to the next chain.
    let batch = redirects::create(batch, table, DESTINATION_NAT + 1);
    let mut batch = table.base(batch, WAY_BACK, ("nat", POSTROUTING, SOURCE_NAT));

    for (chain, hook) in [("reject-others", PREROUTING), ("reject-machine", OUTPUT)] {
        batch = table.base(batch, chain, ("filter", hook, BEFORE_NAT));
        // TCP is only counted. The proxy's socket refuses it, and can serve a first pod before these rules know it.
        batch = table.rule(batch, chain, |of| {
            tracked(of, STATE, IS_NEW);
            // The machine's own packets pass both hooks.
            if hook == PREROUTING {
                is_named(of, INPUT_NAME, Is::Other, "lo");
            }
            load_service(of, SERVICE);
            look_up(of, NO_ENDPOINTS, SERVICE, None);
            reject(of, false);
        });
    }

    // Drops responses of pods that are not translated back, because they do not fit the state of their connection.
    [(FORWARDED, FORWARD), (RECEIVED, INPUT)].into_iter().fold(batch, |batch, (chain, hook)| {
        cidrs.all().fold(table.base(batch, chain, ("filter", hook, 0)), |batch, range| {
            table.rule(batch, chain, |of| {
                tracked(of, STATE, IS_INVALID);
                is_in(of, SOURCE, Is::Equal, range);
                verdict(of, Verdict::Drop);
            })
        })
    })
}

/// Adapts the rules to this machine's current network. `before` is `None` for a new table.
pub(super) fn follow(
    mut batch: Batch,
    layout: &Layout,
    before: Option<&Machine>,
    now: &Machine,
) -> Batch {
    let (table, former) =
        (layout.table(), before.map(|it| it.forwarding.clone()).unwrap_or_default());
    for (forwarding, there) in
        [(&former - &now.forwarding, false), (&now.forwarding - &former, true)]
    {
        batch = forwarding.iter().fold(batch, |batch, interface| {
            element(batch, table, there, (FORWARDING, &interface_name(interface)), |_| {})
        });
    }
    if before.is_some_and(|before| before.node == now.node) {
        return batch;
    }
    let batch = table.message(batch, NFT_MSG_DELRULE, 0, |of| of.text(CHAIN, WAY_BACK));
    hide_sources(keep_sources(batch, layout), layout, now.node)
}

/// The rules for clients that keep their address, because responses come back through this machine anyway.
fn keep_sources(batch: Batch, layout: &Layout) -> Batch {
    let Layout { bridge, cidrs, has_detour, .. } = layout;
    let table = layout.table();
    // Clients outside the cluster, with a pod of this machine.
    let batch = table.rule(batch, WAY_BACK, |of| {
        is_named(of, OUTPUT_NAME, Is::Equal, bridge);
        cidrs.all().for_each(|range| is_in(of, SOURCE, Is::Other, range));
        verdict(of, Verdict::Accept);
    });
    // Not so a pod that gets its own call.
    let batch = on_hairpin(batch, layout, WAY_BACK, |of| expression(of, "masq", |_| {}));
    // Clients that are pods. Without the detour, a pod on the same bridge would respond to them directly.
    cidrs.pods().iter().fold(batch, |batch, pods| {
        table.rule(batch, WAY_BACK, |of| {
            if !has_detour {
                is_named(of, OUTPUT_NAME, Is::Other, bridge);
            }
            is_in(of, SOURCE, Is::Equal, *pods);
            verdict(of, Verdict::Accept);
        })
    })
}

/// The rules that take an action if a pod gets its own call. No rule can compare two fields of a packet: the first one
/// notes the pair that such a call would have, and the second one looks for the pair of this call.
pub(super) fn on_hairpin(batch: Batch, layout: &Layout, chain: &str, action: impl Fill) -> Batch {
    let (table, bridge) = (layout.table(), &layout.bridge);
    let pair = |of: &mut Attributes<'_>, second: u32| {
        tracked(of, STATE, IS_NEW);
        tracked(of, STATUS, IPS_DST_NAT);
        is_named(of, OUTPUT_NAME, Is::Equal, bridge);
        // Clients outside must not fill the set. They have left the other chain already, where bridged packets no
        // longer tell by which interface they came.
        if chain != WAY_BACK {
            is_named(of, INPUT_NAME, Is::Equal, bridge);
        }
        load(of, SERVICE, NETWORK, (SOURCE, 4));
        load(of, SERVICE + 1, NETWORK, (second, 4));
    };
    let batch = table.rule(batch, chain, |of| {
        pair(of, SOURCE);
        expression(of, "dynset", |of| {
            of.text(1, HAIRPINS);
            big(of, 3, UPDATE);
            big(of, 4, SERVICE);
            of.put(6, &HAIRPIN_MILLIS.to_be_bytes());
        });
    });
    table.rule(batch, chain, |of| {
        pair(of, DESTINATION);
        look_up(of, HAIRPINS, SERVICE, None);
        action(of);
    })
}

/// The rules for all other clients of pods: they get an address of a node of this machine.
fn hide_sources(batch: Batch, layout: &Layout, node: Option<Ipv4Addr>) -> Batch {
    layout.cidrs.pods().iter().fold(batch, |batch, pods| {
        let is_ours = |of: &mut Attributes<'_>| {
            tracked(of, STATUS, IPS_DST_NAT);
            is_in(of, DESTINATION, Is::Equal, *pods);
        };
        let batch = layout.table().rule(batch, WAY_BACK, |of| {
            is_ours(of);
            is_named(of, OUTPUT_NAME, Is::Equal, &layout.bridge);
            expression(of, "masq", |_| {});
        });
        let Some(node) = node else { return batch };
        layout.table().rule(batch, WAY_BACK, |of| {
            is_ours(of);
            constant(of, &node.octets());
            numeric(of, "nat", &[(1, 0), (2, u32::from(AF_INET)), (3, 1)]);
        })
    })
}

/// Excludes the connections of a pod from these rules, or includes them again.
pub(super) fn pass_over(batch: Batch, table: TableId<'_>, pod: Ipv4Addr, there: bool) -> Batch {
    element(batch, table, there, (PASSED_OVER, &pod.octets()), |_| {})
}

/// Adds a port to those without endpoints, or removes it.
pub(super) fn refuse(batch: Batch, table: TableId<'_>, port: ServicePort, there: bool) -> Batch {
    element(batch, table, there, (NO_ENDPOINTS, &key(port)), |_| {})
}

/// The verdict `goto`, as a value.
pub(super) fn go_to(of: &mut Attributes<'_>, chain: &str) {
    of.nest(2, |of| {
        big(of, 1, (-4_i32).cast_unsigned());
        of.text(2, chain);
    });
}

/// The messages for a change of a Service.
pub(super) fn write(batch: Batch, table: TableId<'_>, change: Change) -> Batch {
    match change {
        Change::Chain { choice, there: true } => choose(batch, table, choice),
        Change::Chain { choice, there: false } => {
            table.message(batch, NFT_MSG_DELCHAIN, 0, |of| of.text(CHAIN_NAME, &choice.name()))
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
            let services = if choice.only_for_pods { SERVICES_FOR_PODS } else { SERVICES };
            element(batch, table, there, (services, &key(port)), |of| go_to(of, &choice.name()))
        }
    }
}
