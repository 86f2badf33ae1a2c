//! A small table of nftables that this crate owns. It is replaced as a whole, and only if it differs.

use crate::kernel::{
    AF_INET, NFT_MSG_DELTABLE, NFT_MSG_GETRULE, NFT_MSG_NEWCHAIN, NFT_MSG_NEWRULE,
    NFT_MSG_NEWTABLE, NLM_F_APPEND, NLM_F_CREATE, NLM_F_DUMP,
};
use crate::message::{Attributes, Batch, part, text};
use crate::nftables::{
    CHAIN, CHAIN_HOOK, CHAIN_NAME, CHAIN_TYPE, Is, RULE_EXPRESSIONS, RULE_USERDATA, TABLE, big,
    compare, head, load_meta, transaction,
};
use crate::socket::{Socket, unless};
use rustix::io::Errno;
use std::io;

/// How the names of all tables of this crate begin.
pub(crate) const PREFIX: &str = "quorate-";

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

/// The content of a table for IPv4.
#[derive(Debug)]
pub(crate) struct OwnTable<'n> {
    name: &'n str,
    content: Batch,
    /// The chain to which rules are added.
    chain: &'static str,
    /// The comment of each rule: a checksum of its expressions.
    comments: Vec<String>,
}

impl<'n> OwnTable<'n> {
    pub(crate) fn new(name: &'n str) -> Self {
        Self { name, content: Batch::default(), chain: "", comments: Vec::new() }
    }

    /// Begins a base chain of a type, such as `filter`.
    pub(crate) fn chain(&mut self, name: &'static str, kind: &str, hook: u32, priority: i32) {
        self.chain = name;
        let content = std::mem::take(&mut self.content);
        self.content = content.add(NFT_MSG_NEWCHAIN, NLM_F_CREATE, &head(AF_INET, 0), |of| {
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
        self.content = content.add(NFT_MSG_NEWRULE, flags, &head(AF_INET, 0), |of| {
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
        let present = dump(&socket, NFT_MSG_GETRULE, AF_INET, &[(TABLE, self.name)])?;
        if present.iter().map(|(_, rule)| comment_of(rule)).eq(self.comments) {
            return Ok(());
        }
        let of_table = |batch: Batch, kind| {
            batch.add(kind, NLM_F_CREATE, &head(AF_INET, 0), |of| of.text(TABLE, self.name))
        };
        // Deleting a table that does not exist fails: create it first.
        let steps = [NFT_MSG_NEWTABLE, NFT_MSG_DELTABLE, NFT_MSG_NEWTABLE];
        socket.tell(&transaction(|it| steps.into_iter().fold(it, of_table).join(&self.content)))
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
            unless(Errno::NOENT, socket.tell(&gone))?;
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
    let heard = socket.ask(&all, |kind, body| match body {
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
