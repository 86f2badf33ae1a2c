//! The building blocks of all nftables rules.

use crate::kernel::{NFNL_MSG_BATCH_BEGIN, NFNL_MSG_BATCH_END, NFNL_SUBSYS_NFTABLES};
use crate::message::{Attributes, Batch};

/// Attributes of tables, chains and rules. As far as they are used here, the same number means the same in all of them.
pub(crate) const TABLE: u16 = 1;
pub(crate) const CHAIN: u16 = 2;
pub(crate) const CHAIN_NAME: u16 = 3;
pub(crate) const CHAIN_HOOK: u16 = 4;
pub(crate) const CHAIN_POLICY: u16 = 5;
pub(crate) const CHAIN_TYPE: u16 = 7;
pub(crate) const RULE_HANDLE: u16 = 3;
pub(crate) const RULE_EXPRESSIONS: u16 = 4;
pub(crate) const RULE_USERDATA: u16 = 7;
pub(crate) const LIST_ELEMENT: u16 = 1;

/// Keys of a packet's metadata.
pub(crate) const PROTOCOL_OF_NETWORK: u32 = 15;
pub(crate) const PROTOCOL_OF_TRANSPORT: u32 = 16;

/// The headers of a packet.
pub(crate) const NETWORK: u32 = 1;
pub(crate) const TRANSPORT: u32 = 2;

/// The offsets of the addresses in an IPv4 header.
pub(crate) const SOURCE: u32 = 12;
pub(crate) const DESTINATION: u32 = 16;

/// The type of IPv4 addresses in sets, as `nft` shows it.
pub(crate) const ADDRESS: u32 = 7;

/// The length of an interface's name as the kernel compares it.
const INTERFACE_NAME: usize = 16;

/// What happens to a packet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Verdict {
    Drop = 0,
    Accept = 1,
}

/// Operators that compare two values.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Is {
    Equal = 0,
    Other = 1,
    AtMost = 3,
    AtLeast = 5,
}

/// Messages that the kernel applies all together or not at all.
pub(crate) fn transaction(fill: impl FnOnce(Batch) -> Batch) -> Batch {
    let bound = head(0, NFNL_SUBSYS_NFTABLES);
    let batch = Batch::default().add(NFNL_MSG_BATCH_BEGIN, 0, &bound, |_| {});
    fill(batch).add(NFNL_MSG_BATCH_END, 0, &bound, |_| {})
}

/// `struct nfgenmsg`.
pub(crate) fn head(family: u8, resource: u16) -> [u8; 4] {
    let [high, low] = resource.to_be_bytes();
    [family, 0, high, low]
}

/// Adds a number in network byte order.
pub(crate) fn big(of: &mut Attributes<'_>, kind: u16, value: u32) {
    of.put(kind, &value.to_be_bytes());
}

/// One expression of a rule.
pub(crate) fn expression(
    of: &mut Attributes<'_>,
    name: &str,
    data: impl FnOnce(&mut Attributes<'_>),
) {
    of.nest(LIST_ELEMENT, |of| {
        of.text(1, name);
        of.nest(2, data);
    });
}

/// Loads part of a header into a register. `part` is its offset and its length.
pub(crate) fn load(of: &mut Attributes<'_>, register: u32, header: u32, part: (u32, u32)) {
    expression(of, "payload", |of| {
        for (kind, value) in [(1, register), (2, header), (3, part.0), (4, part.1)] {
            big(of, kind, value);
        }
    });
}

/// Loads a value of a packet's metadata into a register.
pub(crate) fn load_meta(of: &mut Attributes<'_>, register: u32, key: u32) {
    expression(of, "meta", |of| {
        big(of, 1, register);
        big(of, 2, key);
    });
}

/// Continues the rule if the comparison of register 1 with `value` holds.
pub(crate) fn compare(of: &mut Attributes<'_>, is: Is, value: &[u8]) {
    expression(of, "cmp", |of| {
        big(of, 1, 1);
        big(of, 2, is as u32);
        of.nest(3, |of| of.put(1, value));
    });
}

/// Keeps only these bits of register 1.
pub(crate) fn mask<const N: usize>(of: &mut Attributes<'_>, bits: [u8; N]) {
    expression(of, "bitwise", |of| {
        for (kind, value) in [(1, 1), (2, 1), (3, u32::try_from(N).unwrap_or(u32::MAX))] {
            big(of, kind, value);
        }
        of.nest(4, |of| of.put(1, &bits));
        of.nest(5, |of| of.put(1, &[0; N]));
    });
}

/// Continues the rule if a set contains the key that starts at a register. `into` gets the value from a map.
pub(crate) fn look_up(of: &mut Attributes<'_>, set: &str, key: u32, into: Option<u32>) {
    expression(of, "lookup", |of| {
        of.text(1, set);
        big(of, 2, key);
        if let Some(register) = into {
            big(of, 3, register);
        }
    });
}

/// Continues the rule if one of these bits is set in a field of the packet's connection tracking.
pub(crate) fn tracked(of: &mut Attributes<'_>, key: u32, bits: u32) {
    expression(of, "ct", |of| {
        big(of, 1, 1);
        big(of, 2, key);
    });
    mask(of, bits.to_ne_bytes());
    compare(of, Is::Other, &[0; 4]);
}

/// The expression that ends a rule.
pub(crate) fn verdict(of: &mut Attributes<'_>, verdict: Verdict) {
    expression(of, "immediate", |of| {
        // Register 0 is for verdicts.
        big(of, 1, 0);
        of.nest(2, |of| of.nest(2, |of| big(of, 1, verdict as u32)));
    });
}

/// The name of an interface as the kernel compares it: padded with zeros.
pub(crate) fn interface_name(name: &str) -> [u8; INTERFACE_NAME] {
    let mut padded = [0; INTERFACE_NAME];
    padded.iter_mut().zip(name.bytes().take(INTERFACE_NAME - 1)).for_each(|(at, byte)| *at = byte);
    padded
}
