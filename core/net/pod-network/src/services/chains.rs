//! The chains that choose one of the pods behind a Service, as netlink messages.

use super::installed::Choice;
use super::sets::{CLIENTS, DRAWS, ENDPOINTS};
use crate::kernel::{AF_INET, NFT_MSG_NEWCHAIN, NFT_MSG_NEWRULE, NLM_F_APPEND, NLM_F_CREATE};
use crate::message::{Attributes, Batch};
use crate::nftables::{
    CHAIN, CHAIN_NAME, DESTINATION, NETWORK, PROTOCOL_OF_TRANSPORT, RULE_EXPRESSIONS, SOURCE,
    TABLE, TRANSPORT, big, expression, head, load, load_meta, look_up,
};
use std::time::Duration;

/// Registers of four bytes. A key or a value takes several consecutive ones.
const CLIENT: u32 = 8;
pub(super) const SERVICE: u32 = 12;
const CHOSEN: u32 = 15;
pub(super) const POD: u32 = 16;

/// Operations on a client's entry.
const ADD: u32 = 0;
pub(super) const UPDATE: u32 = 1;
const DELETE: u32 = 2;

/// The key of a packet's priority.
const PRIORITY: u32 = 2;

/// The chain that chooses one of a given number of pods.
pub(super) fn choose(batch: Batch, table: &str, choice: Choice) -> Batch {
    let chain = choice.name();
    let batch = batch.add(NFT_MSG_NEWCHAIN, NLM_F_CREATE, &head(AF_INET, 0), |of| {
        of.text(TABLE, table);
        of.text(CHAIN_NAME, &chain);
    });
    let batch = match choice.affinity {
        Some(time) => keep(batch, table, choice, time),
        None => batch,
    };
    rule(batch, table, &chain, |of| {
        draw(of, choice);
        send_there(of);
    })
}

/// The rules that come first if clients keep their pods.
fn keep(batch: Batch, table: &str, choice: Choice, time: Duration) -> Batch {
    let chain = choice.name();
    // The pod that the client had, if it is still there.
    let batch = rule(batch, table, &chain, |of| {
        load_client(of);
        look_up(of, CLIENTS, CLIENT, Some(CHOSEN));
        note(of);
        remember(of, UPDATE, Some(time));
        load_service(of, SERVICE);
        send_there(of);
    });
    // Otherwise another one. If the map of clients is full, this rule ends without a translation, and the next one
    // applies.
    rule(batch, table, &chain, |of| {
        draw(of, choice);
        load_client(of);
        remember(of, DELETE, None);
        remember(of, ADD, Some(time));
        send_there(of);
    })
}

/// Loads the destination of a connection, and the number of a random pod.
fn draw(of: &mut Attributes<'_>, choice: Choice) {
    load_service(of, SERVICE);
    expression(of, "numgen", |of| {
        for (kind, value) in [(1, CHOSEN), (2, choice.pods), (3, 1)] {
            big(of, kind, value);
        }
    });
    if choice.affinity.is_some() {
        look_up(of, DRAWS, SERVICE, Some(CHOSEN));
        note(of);
    }
}

/// Copies the pod's number through the packet's priority, which has no meaning here: `nft` cannot show a rule that uses
/// the result of a lookup as the key of another one.
fn note(of: &mut Attributes<'_>) {
    expression(of, "meta", |of| {
        big(of, 2, PRIORITY);
        big(of, 3, CHOSEN);
    });
    load_meta(of, CHOSEN, PRIORITY);
}

fn load_client(of: &mut Attributes<'_>) {
    load_service(of, CLIENT);
    load(of, CLIENT + 3, NETWORK, (SOURCE, 4));
}

/// Loads the destination of a connection into three registers: protocol, address and port.
pub(super) fn load_service(of: &mut Attributes<'_>, at: u32) {
    load_meta(of, at, PROTOCOL_OF_TRANSPORT);
    load(of, at + 1, NETWORK, (DESTINATION, 4));
    load(of, at + 2, TRANSPORT, (2, 2));
}

/// Changes the entry of the client in the registers.
fn remember(of: &mut Attributes<'_>, operation: u32, time: Option<Duration>) {
    expression(of, "dynset", |of| {
        of.text(1, CLIENTS);
        for (kind, value) in [(3, operation), (4, CLIENT), (5, CHOSEN)] {
            big(of, kind, value);
        }
        if let Some(time) = time {
            let millis = u64::try_from(time.as_millis()).unwrap_or(u64::MAX);
            of.put(6, &millis.to_be_bytes());
        }
    });
}

/// Ends a rule: translates the destination to the pod with the chosen number.
fn send_there(of: &mut Attributes<'_>) {
    look_up(of, ENDPOINTS, SERVICE, Some(POD));
    destination_nat(of);
}

/// Ends a rule: translates the destination to the address and port in the registers from [`POD`] on.
pub(super) fn destination_nat(of: &mut Attributes<'_>) {
    expression(of, "nat", |of| {
        for (kind, value) in [(1, 1), (2, u32::from(AF_INET)), (3, POD), (5, POD + 1)] {
            big(of, kind, value);
        }
    });
}

/// Loads a value into register 1.
pub(super) fn constant(of: &mut Attributes<'_>, value: &[u8]) {
    expression(of, "immediate", |of| {
        big(of, 1, 1);
        of.nest(2, |of| of.put(1, value));
    });
}

/// Adds a rule to a chain for IPv4.
pub(super) fn rule(
    batch: Batch,
    table: &str,
    chain: &str,
    steps: impl FnOnce(&mut Attributes<'_>),
) -> Batch {
    rule_in(AF_INET, batch, table, chain, steps)
}

/// The same for any family of tables.
pub(super) fn rule_in(
    family: u8,
    batch: Batch,
    table: &str,
    chain: &str,
    steps: impl FnOnce(&mut Attributes<'_>),
) -> Batch {
    batch.add(NFT_MSG_NEWRULE, NLM_F_CREATE | NLM_F_APPEND, &head(family, 0), |of| {
        of.text(TABLE, table);
        of.text(CHAIN, chain);
        of.nest(RULE_EXPRESSIONS, steps);
    })
}
