//! What the servers of a cluster share: one value in the store, outside the part that the API can read. Apart from
//! reading and writing it, this code is pure.

use super::identity::Authorities;
use crate::{Error, RunningMember, raft_member};
use quorate_seams::{Seams, WallTime};
use quorate_store::{Compare, Error as StoreError, RangeRequest, SharedStore, Txn};
use quorate_types::{MemberId, Revision};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use subtle::ConstantTimeEq;

/// The key in the store. Its value contains private keys.
pub const SERVERS_KEY: &str = "/quorate/servers";
/// The start of the secret of a server's token, by which it differs from that of a node.
pub const SERVER_TOKEN_PREFIX: &str = "server-";
/// How long an expired token is remembered, so that a server is told why it is refused.
const EXPIRED_KEPT: u64 = 7 * 86_400;
/// The limit of tokens for single servers.
const MAX_TOKENS: usize = 1000;

#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(in crate::raft) struct Registry {
    pub(super) authorities: Authorities,
    /// The secret with which any number of servers can join.
    pub(super) token: String,
    /// Tokens for one server each, by their secrets.
    tokens: BTreeMap<String, Token>,
    pub(super) servers: BTreeMap<String, ServerRecord>,
}

#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
struct Token {
    /// In seconds since the Unix epoch.
    expires: u64,
    used_by: Option<MemberId>,
}

/// What a server has told the others.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct ServerRecord {
    pub(super) member: MemberId,
    /// The URL of its API.
    pub(super) url: String,
    /// The newest generation of the authority that it trusts; 0 until it runs.
    pub(super) trusts: u64,
    /// The generation that has signed its certificate; 0 until it runs.
    pub(super) signs: u64,
    /// Whether it has completed its start, so that the leader may give it a vote.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(super) standby: bool,
}

/// The registry at a revision of the store.
pub(super) struct Stored {
    pub(super) registry: Option<Registry>,
    pub(super) revision: Revision,
    modified: Revision,
}

impl Stored {
    /// A linearizable read: afterwards the member also knows every membership that was committed before.
    pub(super) async fn read(store: &SharedStore) -> Result<Self, Error> {
        let found = store.range(RangeRequest::key(SERVERS_KEY)).await?;
        let kv = found.kvs.first();
        let registry =
            kv.map(|kv| serde_json::from_slice(&kv.value)).transpose().map_err(malformed)?;
        let modified = kv.map(|kv| kv.mod_revision).unwrap_or_default();
        Ok(Self { registry, revision: found.revision, modified })
    }

    /// Writes a new value unless there has been another write since the read. Returns whether it has.
    pub(super) async fn replace(&self, store: &SharedStore, new: &Registry) -> Result<bool, Error> {
        let write = Txn::put(SERVERS_KEY, serde_json::to_vec(new).map_err(malformed)?);
        let unchanged = Compare::mod_revision(SERVERS_KEY, self.modified);
        Ok(store.txn(write.when(unchanged)).await?.succeeded)
    }
}

fn malformed(error: serde_json::Error) -> Error {
    StoreError::Invalid { reason: format!("{SERVERS_KEY}: {error}") }.into()
}

pub(super) fn refused<T>(reason: impl Into<String>) -> Result<T, Error> {
    Err(Error::Refused { reason: reason.into() })
}

pub(super) fn new_token(seams: &Seams) -> String {
    format!("{SERVER_TOKEN_PREFIX}{:032x}", seams.random.next_u128())
}

impl Registry {
    pub(super) fn new(authorities: Authorities, token: String) -> Self {
        Self { authorities, token, tokens: BTreeMap::new(), servers: BTreeMap::new() }
    }

    /// `None` in a cluster whose servers do not join with a token.
    pub(in crate::raft) async fn read(store: &SharedStore) -> Result<Option<Self>, Error> {
        Ok(Stored::read(store).await?.registry)
    }

    /// Changes the registry, again if another server was faster, and returns it.
    pub(super) async fn update(
        running: &Arc<dyn RunningMember>,
        mut change: impl FnMut(&mut Self) -> Result<(), Error>,
    ) -> Result<Self, Error> {
        let (member, store) = (raft_member(running, "joined")?, &running.reserve());
        loop {
            let stored = match Stored::read(store).await {
                Err(Error::Store(error)) => return Err(member.core().explain(error).into()),
                stored => stored?,
            };
            let starting = || StoreError::unavailable("this server is still starting");
            let mut new = stored.registry.clone().ok_or_else(starting)?;
            change(&mut new)?;
            if stored.registry.as_ref() == Some(&new) || stored.replace(store, &new).await? {
                return Ok(new);
            }
        }
    }

    /// The member of the server with this name.
    pub(in crate::raft) fn member(&self, name: &str) -> Option<MemberId> {
        self.servers.get(name).map(|record| record.member)
    }

    /// Whether every member has a record that meets the condition.
    pub(super) fn all(&self, members: &[MemberId], holds: impl Fn(&ServerRecord) -> bool) -> bool {
        let has = |id: &MemberId| self.servers.values().any(|it| it.member == *id && holds(it));
        members.iter().all(has)
    }

    /// Forgets servers that were removed, and takes the next step of a rotation if all members are ready for it.
    pub(super) fn advance(&mut self, members: &[MemberId]) {
        self.servers.retain(|_, record| members.contains(&record.member));
        let newest = self.authorities.newest();
        if self.all(members, |record| record.signs == newest) {
            self.authorities.keep_only_newest();
        } else if self.all(members, |record| record.trusts == newest) {
            self.authorities.signing = newest;
        }
    }

    pub(super) fn add_token(
        &mut self,
        secret: &str,
        now: WallTime,
        ttl: Duration,
    ) -> Result<(), Error> {
        let now = now.0.as_secs();
        self.tokens.retain(|_, token| token.expires.saturating_add(EXPIRED_KEPT) > now);
        if self.tokens.len() >= MAX_TOKENS {
            return refused(format!(
                "there are {MAX_TOKENS} tokens of servers: rotate the peer authority to revoke them"
            ));
        }
        let token = Token { expires: now.saturating_add(ttl.as_secs()), used_by: None };
        self.tokens.insert(secret.to_owned(), token);
        Ok(())
    }

    /// Revokes all tokens, and makes this one the shared one.
    pub(super) fn revoke_tokens(&mut self, shared: &str) {
        self.tokens.clear();
        shared.clone_into(&mut self.token);
    }

    /// Accepts a token for a member, and ties it to that one unless it is the shared token. The member can show it
    /// again, because it may miss the answer.
    pub(super) fn use_token(
        &mut self,
        shown: &str,
        member: MemberId,
        now: WallTime,
    ) -> Result<(), Error> {
        if !shown.starts_with(SERVER_TOKEN_PREFIX) {
            return refused(
                "this token is for nodes: a server needs the one in the file server-token of a server",
            );
        }
        if is_same(shown, &self.token) {
            return Ok(());
        }
        let Some((_, token)) = self.tokens.iter_mut().find(|(secret, _)| is_same(shown, secret))
        else {
            return refused(
                "the token is wrong, or was revoked: use the one in the file server-token of a server",
            );
        };
        match token.used_by {
            Some(other) if other != member => refused(
                "a server has used this token already, and it works once, also after a restore: create a new \
                     one, or use the one in the file server-token of a server",
            ),
            _ if now.0.as_secs() >= token.expires => {
                refused("the token has expired: create a new one")
            }
            _ => {
                token.used_by = Some(member);
                Ok(())
            }
        }
    }
}

/// Compares in constant time.
pub(super) fn is_same(one: &str, other: &str) -> bool {
    one.as_bytes().ct_eq(other.as_bytes()).into()
}
