//! A small table of nftables that this crate owns. It is replaced as a whole, and only if it differs.

use crate::kernel::{
    AF_INET, NFT_MSG_DELTABLE, NFT_MSG_GETRULE, NFT_MSG_NEWCHAIN, NFT_MSG_NEWRULE, NFT_MSG_NEWSET,
    NFT_MSG_NEWSETELEM, NFT_MSG_NEWTABLE, NFTA_SET_ELEM_KEY, NFTA_SET_ELEM_LIST_ELEMENTS,
    NFTA_SET_ELEM_LIST_SET, NFTA_SET_ID, NFTA_SET_KEY_LEN, NFTA_SET_KEY_TYPE, NFTA_SET_NAME,
    NLM_F_APPEND, NLM_F_CREATE, NLM_F_DUMP,
};
use crate::message::{Attributes, Batch, part, text};
use crate::nftables::{
    CHAIN, CHAIN_HOOK, CHAIN_NAME, CHAIN_TYPE, Is, LIST_ELEMENT, RULE_EXPRESSIONS, RULE_USERDATA,
    TABLE, big, compare, head, load_meta, transaction,
};
use crate::socket::{Socket, unless};
use rustix::io::Errno;
use std::io;

/// How the names of all tables of this crate begin.
pub(crate) const PREFIX: &str = "quorate-";

/// The family of tables for bridges.
pub(crate) const BRIDGES: u8 = 7;
/// Limit on the elements of a set in one message, which holds at most 64 KiB.
pub(crate) const MAX_ELEMENTS: usize = 1000;

/// Hooks.
pub(crate) const PREROUTING: u32 = 0;
pub(crate) const INPUT: u32 = 1;
pub(crate) const FORWARD: u32 = 2;
pub(crate) const OUTPUT: u32 = 3;

/// The keys of the names of the interfaces by which a packet has arrived, and will leave.
pub(crate) const INPUT_NAME: u32 = 6;
pub(crate) const OUTPUT_NAME: u32 = 7;

/// Requests for lists.
pub(crate) const GET_TABLES: u16 = 0xa01;
pub(crate) const GET_CHAINS: u16 = 0xa04;

/// The content of a table.
#[derive(Debug)]
pub(crate) struct OwnTable<'n> {
    family: u8,
    name: &'n str,
    content: Batch,
    /// The chain to which rules are added.
    chain: &'static str,
    /// The comment of each rule: a checksum of its expressions.
    comments: Vec<String>,
}

impl<'n> OwnTable<'n> {
    /// A table for IPv4.
    pub(crate) fn new(name: &'n str) -> Self {
        Self::in_family(AF_INET, name)
    }

    pub(crate) fn in_family(family: u8, name: &'n str) -> Self {
        Self { family, name, content: Batch::default(), chain: "", comments: Vec::new() }
    }

    /// Adds a set with keys of a data type; `more` adds attributes. Only rules are compared with those in the kernel,
    /// so the keys have to follow from the name of the table.
    pub(crate) fn keys<const N: usize>(
        &mut self,
        name: &str,
        kind: u32,
        keys: impl Iterator<Item = [u8; N]>,
        more: impl FnOnce(&mut Attributes<'_>),
    ) {
        let (content, family) = (std::mem::take(&mut self.content), head(self.family, 0));
        let content = content.add(NFT_MSG_NEWSET, NLM_F_CREATE, &family, |of| {
            of.text(TABLE, self.name);
            of.text(NFTA_SET_NAME, name);
            big(of, NFTA_SET_KEY_TYPE, kind);
            big(of, NFTA_SET_KEY_LEN, u32::try_from(N).unwrap_or(u32::MAX));
            big(of, NFTA_SET_ID, 1);
            more(of);
        });
        let keys: Vec<[u8; N]> = keys.collect();
        self.content = keys.chunks(MAX_ELEMENTS).fold(content, |content, keys| {
            content.add(NFT_MSG_NEWSETELEM, NLM_F_CREATE, &family, |of| {
                of.text(TABLE, self.name);
                of.text(NFTA_SET_ELEM_LIST_SET, name);
                of.nest(NFTA_SET_ELEM_LIST_ELEMENTS, |of| {
                    for key in keys {
                        of.nest(LIST_ELEMENT, |of| of.nest(NFTA_SET_ELEM_KEY, |of| of.put(1, key)));
                    }
                });
            })
        });
    }

    /// Begins a base chain of a type, such as `filter`.
    pub(crate) fn chain(&mut self, name: &'static str, kind: &str, hook: u32, priority: i32) {
        self.chain = name;
        let content = std::mem::take(&mut self.content);
        self.content = content.add(NFT_MSG_NEWCHAIN, NLM_F_CREATE, &head(self.family, 0), |of| {
            of.text(TABLE, self.name);
            of.text(CHAIN_NAME, name);
            of.text(CHAIN_TYPE, kind);
            of.nest(CHAIN_HOOK, |of| {
                big(of, 1, hook);
                of.put(2, &priority.to_be_bytes());
            });
        });
    }

    /// Appends a rule to the last chain.
    pub(crate) fn rule(&mut self, expressions: impl Fn(&mut Attributes<'_>)) {
        let alone = Batch::default().add(0, 0, &[], &expressions);
        // FNV-1a.
        let step = |sum: u32, byte: &u8| (sum ^ u32::from(*byte)).wrapping_mul(0x0100_0193);
        let checksum = format!("{:08x}", alone.bytes().iter().fold(0x811c_9dc5, step));
        let (content, flags) = (std::mem::take(&mut self.content), NLM_F_CREATE | NLM_F_APPEND);
        self.content = content.add(NFT_MSG_NEWRULE, flags, &head(self.family, 0), |of| {
            of.text(TABLE, self.name);
            of.text(CHAIN, self.chain);
            of.nest(RULE_EXPRESSIONS, expressions);
            of.put(RULE_USERDATA, &comment(&checksum));
        });
        self.comments.push(checksum);
    }

    /// Makes the kernel's table the same as this one, without a gap.
    pub(crate) fn set(self) -> io::Result<()> {
        let socket = Socket::filter()?;
        let present = dump(&socket, NFT_MSG_GETRULE, self.family, &[(TABLE, self.name)])?;
        if present.iter().map(|(_, rule)| comment_of(rule)).eq(self.comments) {
            return Ok(());
        }
        let of_table = |batch: Batch, kind| {
            batch.add(kind, NLM_F_CREATE, &head(self.family, 0), |of| of.text(TABLE, self.name))
        };
        // Deleting a table that does not exist fails: create it first.
        let steps = [NFT_MSG_NEWTABLE, NFT_MSG_DELTABLE, NFT_MSG_NEWTABLE];
        socket.execute(&transaction(|it| steps.into_iter().fold(it, of_table).join(&self.content)))
    }
}

/// Removes the tables of all families that `is_meant` selects by their names.
pub(crate) fn remove(is_meant: impl Fn(&str) -> bool) -> io::Result<()> {
    let socket = Socket::filter()?;
    for (family, table) in dump(&socket, GET_TABLES, 0, &[])? {
        let name = text(&table, TABLE);
        if is_meant(&name) {
            let gone = transaction(|batch| {
                batch.add(NFT_MSG_DELTABLE, 0, &head(family, 0), |of| of.text(TABLE, &name))
            });
            unless(Errno::NOENT, socket.execute(&gone))?;
        }
    }
    Ok(())
}

/// The family and the attributes of each object that a request lists. Family 0 stands for all.
pub(crate) fn dump(
    socket: &Socket,
    request: u16,
    family: u8,
    names: &[(u16, &str)],
) -> io::Result<Vec<(u8, Vec<u8>)>> {
    let all = Batch::default().add(request, NLM_F_DUMP, &head(family, 0), |of| {
        names.iter().for_each(|(kind, name)| of.text(*kind, name));
    });
    let mut found = Vec::new();
    // The type of each response is the one before that of its request.
    let heard = socket.query(&all, |kind, body| match body {
        [family, _, _, _, rest @ ..] if kind + 1 == request => found.push((*family, rest.to_vec())),
        _ => {}
    });
    unless(Errno::NOENT, heard).map(|()| found)
}

/// Continues a rule if an interface of the packet (`key`) has this name, or if it has not.
pub(crate) fn is_named(of: &mut Attributes<'_>, key: u32, is: Is, name: &str) {
    load_meta(of, 1, key);
    compare(of, is, format!("{name}\0").as_bytes());
}

/// A comment in the format of `nft` and `iptables`: its type, its length and its text.
pub(crate) fn comment(text: &str) -> Vec<u8> {
    let length = u8::try_from(text.len() + 1).unwrap_or(u8::MAX);
    [0, length].into_iter().chain(text.bytes()).chain([0]).collect()
}

/// The comment of a rule; empty if it has none.
pub(crate) fn comment_of(rule: &[u8]) -> String {
    let Some([0, _, text @ ..]) = part(rule, RULE_USERDATA) else { return String::new() };
    String::from_utf8_lossy(text.split(|byte| *byte == 0).next().unwrap_or_default()).into_owned()
}
