//! The chains that choose one of the pods behind a Service, as netlink messages.

use super::installed::Choice;
use super::sets::{CLIENTS, DRAWS, ENDPOINTS};
use crate::kernel::{AF_INET, NFT_MSG_NEWCHAIN, NLM_F_CREATE};
use crate::message::{Attributes, Batch};
use crate::nftables::{
    CHAIN_NAME, DESTINATION, NETWORK, PROTOCOL_OF_TRANSPORT, SOURCE, TRANSPORT, TableId,
    expression, load, load_meta, look_up, numbers, numeric,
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
pub(super) fn choose(batch: Batch, table: TableId<'_>, choice: Choice) -> Batch {
    let chain = choice.name();
    let batch = table.message(batch, NFT_MSG_NEWCHAIN, NLM_F_CREATE, |of| {
        of.text(CHAIN_NAME, &chain);
    });
    let batch = match choice.affinity {
        Some(time) => keep(batch, table, choice, time),
        None => batch,
    };
    table.rule(batch, &chain, |of| {
        draw(of, choice);
        send_there(of);
    })
}

/// The rules that come first if clients keep their pods.
fn keep(batch: Batch, table: TableId<'_>, choice: Choice, time: Duration) -> Batch {
    let chain = choice.name();
    // The pod that the client had, if it is still there.
    let batch = table.rule(batch, &chain, |of| {
        load_client(of);
        look_up(of, CLIENTS, CLIENT, Some(CHOSEN));
        note(of);
        remember(of, UPDATE, Some(time));
        load_service(of, SERVICE);
        send_there(of);
    });
    // Otherwise another one. If the map of clients is full, this rule ends without a translation, and the next one
    // applies.
    table.rule(batch, &chain, |of| {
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
    numeric(of, "numgen", &[(1, CHOSEN), (2, choice.pods), (3, 1)]);
    if choice.affinity.is_some() {
        look_up(of, DRAWS, SERVICE, Some(CHOSEN));
        note(of);
    }
}

/// Copies the pod's number through the packet's priority, which has no meaning here: `nft` cannot show a rule that uses
/// the result of a lookup as the key of another one.
fn note(of: &mut Attributes<'_>) {
    numeric(of, "meta", &[(2, PRIORITY), (3, CHOSEN)]);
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
        numbers(of, &[(3, operation), (4, CLIENT), (5, CHOSEN)]);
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
    numeric(of, "nat", &[(1, 1), (2, u32::from(AF_INET)), (3, POD), (5, POD + 1)]);
}
