//! The building blocks of all nftables rules.

use crate::kernel::{
    AF_INET, NFNL_MSG_BATCH_BEGIN, NFNL_MSG_BATCH_END, NFNL_SUBSYS_NFTABLES, NFT_MSG_DELTABLE,
    NFT_MSG_NEWCHAIN, NFT_MSG_NEWRULE, NFT_MSG_NEWSET, NFT_MSG_NEWTABLE,
    NFTA_SET_ELEM_LIST_ELEMENTS, NFTA_SET_ELEM_LIST_SET, NFTA_SET_ID, NFTA_SET_KEY_LEN,
    NFTA_SET_KEY_TYPE, NFTA_SET_NAME, NLM_F_APPEND, NLM_F_CREATE,
};
use crate::message::{Attributes, Batch, Fill};
use crate::socket::{Socket, unless};
use rustix::io::Errno;
use std::io;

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

/// Hooks.
pub(crate) const PREROUTING: u32 = 0;
pub(crate) const INPUT: u32 = 1;
pub(crate) const FORWARD: u32 = 2;
pub(crate) const OUTPUT: u32 = 3;
pub(crate) const POSTROUTING: u32 = 4;
/// The priority of source NAT.
pub(crate) const SOURCE_NAT: i32 = 100;

/// Keys of a packet's connection, each followed by its flags.
pub(crate) const STATE: u32 = 0;
pub(crate) const IS_INVALID: u32 = 1;
pub(crate) const ESTABLISHED_OR_RELATED: u32 = 2 | 4;
pub(crate) const IS_NEW: u32 = 8;
pub(crate) const STATUS: u32 = 2;
pub(crate) const IPS_DST_NAT: u32 = 0x20;

/// The key of a frame's protocol, as its sender has named it, and two of these.
pub(crate) const ETHER_TYPE: u32 = 1;
pub(crate) const IPV4: u16 = 0x0800;
pub(crate) const ARP: u16 = 0x0806;
/// The keys of the names of the interfaces by which a packet has arrived, and will leave.
pub(crate) const INPUT_NAME: u32 = 6;
pub(crate) const OUTPUT_NAME: u32 = 7;
/// Further keys of a packet's metadata.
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

/// Names a table, and adds the messages about it to a batch.
#[derive(Clone, Copy, Debug)]
pub(crate) struct TableId<'n> {
    pub(crate) family: u8,
    pub(crate) name: &'n str,
}

impl<'n> TableId<'n> {
    pub(crate) fn ipv4(name: &'n str) -> Self {
        Self { family: AF_INET, name }
    }

    /// Any message about the table or something in it.
    pub(crate) fn message(self, batch: Batch, kind: u16, flags: u16, fill: impl Fill) -> Batch {
        batch.add(kind, flags, &head(self.family, 0), |of| {
            of.text(TABLE, self.name);
            fill(of);
        })
    }

    /// Creates the table, unless it exists.
    pub(crate) fn create(self, batch: Batch) -> Batch {
        self.message(batch, NFT_MSG_NEWTABLE, NLM_F_CREATE, |_| {})
    }

    /// Deletes the table. That would fail if there is none, so it is created first.
    pub(crate) fn discard(self, batch: Batch) -> Batch {
        self.message(self.create(batch), NFT_MSG_DELTABLE, NLM_F_CREATE, |_| {})
    }

    /// Removes the table now, if it exists. The kernel refuses if another socket owns it.
    pub(crate) fn remove(self, socket: &Socket) -> io::Result<()> {
        let gone = transaction(|batch| self.message(batch, NFT_MSG_DELTABLE, 0, |_| {}));
        unless(Errno::NOENT, socket.execute(&gone))
    }

    /// A chain of a type that packets enter at a hook, in the order of the chains' priorities.
    pub(crate) fn base(self, batch: Batch, chain: &str, place: (&str, u32, i32)) -> Batch {
        self.message(batch, NFT_MSG_NEWCHAIN, NLM_F_CREATE, |of| base_chain(of, chain, place))
    }

    /// Appends a rule to a chain.
    pub(crate) fn rule(self, batch: Batch, chain: &str, steps: impl Fill) -> Batch {
        self.message(batch, NFT_MSG_NEWRULE, NLM_F_CREATE | NLM_F_APPEND, |of| {
            of.text(CHAIN, chain);
            of.nest(RULE_EXPRESSIONS, steps);
        })
    }

    /// Creates a set, with its ID in this transaction. `more` adds attributes, such as those of a map.
    pub(crate) fn set(
        self,
        batch: Batch,
        (id, name): (u32, &str),
        (key_type, key_length): (u32, u32),
        more: impl Fill,
    ) -> Batch {
        self.message(batch, NFT_MSG_NEWSET, NLM_F_CREATE, |of| {
            of.text(NFTA_SET_NAME, name);
            numbers(of, &[(NFTA_SET_KEY_TYPE, key_type), (NFTA_SET_KEY_LEN, key_length)]);
            big(of, NFTA_SET_ID, id);
            more(of);
        })
    }

    /// A message with a list of elements of a set.
    pub(crate) fn elements(
        self,
        batch: Batch,
        (kind, flags): (u16, u16),
        set: &str,
        list: impl Fill,
    ) -> Batch {
        self.message(batch, kind, flags, |of| {
            of.text(NFTA_SET_ELEM_LIST_SET, set);
            of.nest(NFTA_SET_ELEM_LIST_ELEMENTS, list);
        })
    }
}

/// The attributes of a base chain.
pub(crate) fn base_chain(of: &mut Attributes<'_>, name: &str, place: (&str, u32, i32)) {
    let (kind, hook, priority) = place;
    of.text(CHAIN_NAME, name);
    of.text(CHAIN_TYPE, kind);
    of.nest(CHAIN_HOOK, |of| numbers(of, &[(1, hook), (2, priority.cast_unsigned())]));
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

/// Adds several, each with its attribute.
pub(crate) fn numbers(of: &mut Attributes<'_>, all: &[(u16, u32)]) {
    all.iter().for_each(|(kind, value)| big(of, *kind, *value));
}

/// One expression of a rule.
pub(crate) fn expression(of: &mut Attributes<'_>, name: &str, data: impl Fill) {
    of.nest(LIST_ELEMENT, |of| {
        of.text(1, name);
        of.nest(2, data);
    });
}

/// An expression whose attributes are all numbers.
pub(crate) fn numeric(of: &mut Attributes<'_>, name: &str, data: &[(u16, u32)]) {
    expression(of, name, |of| numbers(of, data));
}

/// Loads a value into register 1.
pub(crate) fn constant(of: &mut Attributes<'_>, value: &[u8]) {
    expression(of, "immediate", |of| {
        big(of, 1, 1);
        of.nest(2, |of| of.put(1, value));
    });
}

/// Loads part of a header into a register. `part` is its offset and its length.
pub(crate) fn load(of: &mut Attributes<'_>, register: u32, header: u32, part: (u32, u32)) {
    numeric(of, "payload", &[(1, register), (2, header), (3, part.0), (4, part.1)]);
}

/// Loads a value of a packet's metadata into a register.
pub(crate) fn load_meta(of: &mut Attributes<'_>, register: u32, key: u32) {
    numeric(of, "meta", &[(1, register), (2, key)]);
}

/// Continues the rule if the comparison of register 1 with `value` holds.
pub(crate) fn compare(of: &mut Attributes<'_>, is: Is, value: &[u8]) {
    expression(of, "cmp", |of| {
        big(of, 1, 1);
        big(of, 2, is as u32);
        of.nest(3, |of| of.put(1, value));
    });
}

/// Continues the rule if that comparison holds for a value of the packet's metadata.
pub(crate) fn compare_meta(of: &mut Attributes<'_>, key: u32, is: Is, value: &[u8]) {
    load_meta(of, 1, key);
    compare(of, is, value);
}

/// Continues a rule if an interface of the packet (`key`) has this name, or if it has not.
pub(crate) fn is_named(of: &mut Attributes<'_>, key: u32, is: Is, name: &str) {
    compare_meta(of, key, is, format!("{name}\0").as_bytes());
}

/// Keeps only these bits of register 1.
pub(crate) fn mask<const N: usize>(of: &mut Attributes<'_>, bits: [u8; N]) {
    expression(of, "bitwise", |of| {
        numbers(of, &[(1, 1), (2, 1), (3, u32::try_from(N).unwrap_or(u32::MAX))]);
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
    numeric(of, "ct", &[(1, 1), (2, key)]);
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
