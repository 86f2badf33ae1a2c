//! Keeps the members of a restored or forced cluster apart from its former members.
//!
//! Both may have the same ids, addresses, terms and indexes, with different entries, so Raft cannot
//! tell them apart. Therefore each member belongs to a *lineage*, which its calls name. A cluster
//! as it was first formed has the original lineage, whose calls name none.
//!
//! A restored or forced member is *pending*: it exchanges nothing but reports with others. At its
//! first start it draws a random number. As soon as it knows the numbers of a majority of its
//! voters, these *founders* name its lineage. Members may find different majorities, but any two
//! have a member in common, so no round of agreement is needed. Another restore of the same backup
//! leads to other numbers. A member with an empty log takes the lineage of its first leader.
//!
//! Invariants: a call from another lineage has no effect, and an answer from one is not believed.
//! The lineage is stored with the vote, so no log has a vote of a lineage without its name.

mod transport;
pub(crate) mod verdict;

pub(crate) use transport::{Caller, FencedTransport};

use crate::types::Vote;
use crate::wire::decode_vote;
use crate::wire::lineage::{Founders, Lineage, decode_lineage, encode_vote_in};
use quorate_log::{Done, RaftLog};
use quorate_seams::sync::Mutex;
use std::io;

/// How many replaced lineages are remembered. Members of older ones are refused all the same.
const MAX_ANCESTORS: usize = 16;

const PENDING: &str =
    "was restored or forced, and waits for a majority of its members to begin a new lineage";
const FOREIGN: &str = "the two members belong to different lineages: the cluster was restored from \
                       a backup or forced anew (force-new-cluster), and one of them still has its \
                       data from before that";

impl Founders {
    /// Whether both name the same lineage.
    fn matches(&self, other: &Self) -> bool {
        let agrees = |(id, nonce): (&u64, &u64)| Some(other.nonces.get(id)? == nonce);
        let mut shared = self.nonces.iter().filter_map(agrees).peekable();
        self == other || shared.peek().is_some() && shared.all(|agrees| agrees)
    }
}

impl Lineage {
    /// That of a member which leaves this one to begin another.
    pub(crate) fn successor(mut self) -> Self {
        if self.is_founded() {
            self.ancestors.insert(0, self.founders);
            self.ancestors.truncate(MAX_ANCESTORS);
        }
        Self { is_pending: true, ancestors: self.ancestors, ..Self::default() }
    }

    /// Whether it is neither pending nor the original one.
    fn is_founded(&self) -> bool {
        !self.founders.nonces.is_empty()
    }

    fn has_replaced(&self, other: &Self) -> bool {
        self.ancestors.iter().any(|ancestor| ancestor.matches(&other.founders))
    }

    /// Refuses a caller from another lineage.
    fn admit(&self, caller: &Founders) -> Result<(), String> {
        if self.is_pending {
            return Err(format!("it {PENDING}"));
        }
        if self.founders.matches(caller) { Ok(()) } else { Err(FOREIGN.to_owned()) }
    }
}

/// This member's lineage, and the only way to write its vote while it runs.
#[derive(Debug)]
pub(crate) struct Fence {
    log: RaftLog,
    /// Also held while the vote in the log is replaced.
    lineage: Mutex<Option<Lineage>>,
}

impl Fence {
    pub(crate) fn new(log: RaftLog) -> Result<Self, io::Error> {
        let lineage = Mutex::new(log.vote().map(decode_lineage).transpose()?);
        Ok(Self { log, lineage })
    }

    /// `None` while the log is empty and no leader has called.
    pub(crate) fn lineage(&self) -> Option<Lineage> {
        let mut lineage = self.lineage.lock();
        if lineage.is_none() && self.log.state().last.is_some() {
            // This member has formed a cluster.
            *lineage = Some(Lineage::default());
        }
        lineage.clone()
    }

    /// Refuses a caller from another lineage.
    pub(crate) fn admit(&self, caller: &Founders) -> Result<(), String> {
        self.lineage().map_or(Ok(()), |own| own.admit(caller))
    }

    /// The same for a call that may change the log. An empty log takes the caller's lineage.
    pub(crate) fn admit_writer(&self, caller: &Founders) -> Result<(), String> {
        let adopted = || Lineage { founders: caller.clone(), ..Lineage::default() };
        match self.lineage() {
            Some(own) => own.admit(caller),
            None => self.lineage.lock().get_or_insert_with(adopted).admit(caller),
        }
    }

    /// Replaces the vote in the log, and keeps the lineage there.
    pub(crate) fn save_vote(&self, vote: &Vote, done: Done) -> Result<(), io::Error> {
        let mut in_force = self.lineage.lock();
        let lineage = match self.log.vote() {
            Some(saved) => decode_lineage(saved)?,
            None => in_force.get_or_insert_default().clone(),
        };
        self.log.save_vote(encode_vote_in(lineage, vote), done).map_err(io::Error::other)
    }

    /// Replaces the lineage in the log, and keeps the vote there. Call [`Self::enforce`] once that
    /// is durable.
    pub(crate) fn save_lineage(&self, lineage: Lineage, done: Done) -> Result<(), io::Error> {
        let _replacing = self.lineage.lock();
        let saved = self.log.vote().ok_or_else(|| io::Error::other("the log has no vote"))?;
        let vote = encode_vote_in(lineage, &decode_vote(saved)?);
        self.log.save_vote(vote, done).map_err(io::Error::other)
    }

    pub(crate) fn enforce(&self, lineage: Lineage) {
        *self.lineage.lock() = Some(lineage);
    }
}
