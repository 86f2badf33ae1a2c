//! A small table of nftables that this crate owns. It is replaced as a whole, and only if it differs.

use crate::kernel::{
    AF_INET, NFT_MSG_GETRULE, NFT_MSG_NEWRULE, NFT_MSG_NEWSETELEM, NFTA_SET_ELEM_KEY, NLM_F_APPEND,
    NLM_F_CREATE, NLM_F_DUMP,
};
use crate::message::{Attributes, Batch, Fill, part, text};
use crate::nftables::{
    CHAIN, LIST_ELEMENT, RULE_EXPRESSIONS, RULE_USERDATA, TABLE, TableId, head, transaction,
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

/// Requests for lists.
pub(crate) const GET_TABLES: u16 = 0xa01;
pub(crate) const GET_CHAINS: u16 = 0xa04;

/// The content of a table.
#[derive(Debug)]
pub(crate) struct OwnTable<'n> {
    id: TableId<'n>,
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
        let id = TableId { family, name };
        Self { id, content: Batch::default(), chain: "", comments: Vec::new() }
    }

    /// Adds a set with keys of a data type; `more` adds attributes. Only rules are compared with those in the kernel,
    /// so the keys have to follow from the name of the table or the set.
    pub(crate) fn keys<const N: usize>(
        &mut self,
        name: &str,
        kind: u32,
        keys: impl Iterator<Item = [u8; N]>,
        more: impl Fill,
    ) {
        let key = (kind, u32::try_from(N).unwrap_or(u32::MAX));
        let content = self.id.set(std::mem::take(&mut self.content), (1, name), key, more);
        let keys: Vec<[u8; N]> = keys.collect();
        self.content = keys.chunks(MAX_ELEMENTS).fold(content, |content, keys| {
            self.id.elements(content, (NFT_MSG_NEWSETELEM, NLM_F_CREATE), name, |of| {
                for key in keys {
                    of.nest(LIST_ELEMENT, |of| of.nest(NFTA_SET_ELEM_KEY, |of| of.put(1, key)));
                }
            })
        });
    }

    /// Begins a base chain of a type, such as `filter`.
    pub(crate) fn chain(&mut self, name: &'static str, kind: &str, hook: u32, priority: i32) {
        self.chain = name;
        self.content =
            self.id.base(std::mem::take(&mut self.content), name, (kind, hook, priority));
    }

    /// Appends a rule to the last chain.
    pub(crate) fn rule(&mut self, expressions: impl Fn(&mut Attributes<'_>)) {
        let alone = Batch::default().add(0, 0, &[], &expressions);
        let checksum = checksum(alone.bytes());
        let (content, flags) = (std::mem::take(&mut self.content), NLM_F_CREATE | NLM_F_APPEND);
        self.content = self.id.message(content, NFT_MSG_NEWRULE, flags, |of| {
            of.text(CHAIN, self.chain);
            of.nest(RULE_EXPRESSIONS, expressions);
            of.put(RULE_USERDATA, &comment(&checksum));
        });
        self.comments.push(checksum);
    }

    /// Makes the kernel's table the same as this one, without a gap.
    pub(crate) fn set(self) -> io::Result<()> {
        let socket = Socket::filter()?;
        let present = dump(&socket, NFT_MSG_GETRULE, self.id.family, &[(TABLE, self.id.name)])?;
        if present.iter().map(|(_, rule)| comment_of(rule)).eq(self.comments) {
            return Ok(());
        }
        socket.execute(&transaction(|it| self.id.create(self.id.discard(it)).join(&self.content)))
    }
}

/// FNV-1a, in hexadecimal.
pub(crate) fn checksum(bytes: &[u8]) -> String {
    let step = |sum: u32, byte: &u8| (sum ^ u32::from(*byte)).wrapping_mul(0x0100_0193);
    format!("{:08x}", bytes.iter().fold(0x811c_9dc5, step))
}

/// Whether the table for IPv4 with this name exists, and has rules.
pub(crate) fn has_rules(name: &str) -> io::Result<bool> {
    Ok(!dump(&Socket::filter()?, NFT_MSG_GETRULE, AF_INET, &[(TABLE, name)])?.is_empty())
}

/// Removes the tables of all families that `is_meant` selects by their names.
pub(crate) fn remove(is_meant: impl Fn(&str) -> bool) -> io::Result<()> {
    let socket = Socket::filter()?;
    for (family, table) in dump(&socket, GET_TABLES, 0, &[])? {
        let name = text(&table, TABLE);
        if is_meant(&name) {
            TableId { family, name: &name }.remove(&socket)?;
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
