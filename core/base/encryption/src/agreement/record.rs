//! What the agreement keeps in the store. It has the ids of keys, and never a key.

use crate::Encryption;
use quorate_auth::encryption::Scopes;
use quorate_store::{
    Compare, CompareOp, CompareTarget, Error, KeyRange, KeyValue, RangeRequest, SharedStore,
};
use quorate_types::Revision;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// The key of the record. Its prefix is that of state machines, so a change makes the leader run the commands in flight again.
pub const RECORD: &str = "/quorate/machine-encryption";
/// Followed by the name of an instance: its [`Announcement`], under a lease.
pub(super) const ANNOUNCEMENTS: &str = "/quorate/encryption-instances/";

/// The keys with which the cluster writes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Record {
    /// Counts the changes.
    pub(super) generation: u64,
    /// By prefix. The longest one that fits counts.
    pub(super) scopes: BTreeMap<String, Scope>,
}

/// How the values below one prefix are written.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Scope {
    /// `None` stands for plain text.
    pub(super) key: Option<String>,
    /// The generation that chose it.
    pub(super) since: u64,
    /// The keys that wrote before.
    pub(super) retired: BTreeSet<String>,
}

/// The keys of a live instance.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct Announcement {
    /// Those that it can decrypt with.
    pub(super) keys: BTreeSet<String>,
    /// Those that come first in its configuration.
    pub(super) preferred: Scopes,
    /// The generation of the record when it started.
    pub(super) generation: u64,
}

/// The record as it was read.
#[derive(Debug)]
pub(crate) struct Stored {
    pub(super) record: Option<Record>,
    pub(super) modified: Revision,
    /// The revision of the store at that moment.
    pub(super) revision: Revision,
}

/// The announcements as they were read.
#[derive(Debug, Default)]
pub(super) struct Announced {
    pub(super) by_name: BTreeMap<String, Announcement>,
    /// Holds until one is added or changed.
    pub(super) unchanged: Option<Compare>,
}

impl Record {
    pub(super) fn parse(text: &[u8]) -> Result<Self, Error> {
        serde_json::from_slice(text)
            .map_err(|error| Error::Invalid { reason: format!("{RECORD} cannot be read: {error}") })
    }

    /// The scope to which a prefix belongs.
    pub(super) fn scope(&self, prefix: &str) -> Scope {
        longest(&self.scopes, prefix).cloned().unwrap_or_default()
    }

    pub(super) fn keys(&self) -> Scopes {
        self.scopes.iter().map(|(prefix, scope)| (prefix.clone(), scope.key.clone())).collect()
    }

    /// The prefixes below which the cluster writes otherwise than an instance would like.
    pub(super) fn differences<'a>(
        &'a self,
        own: &'a Announcement,
    ) -> impl Iterator<Item = &'a String> {
        let prefixes = self.scopes.keys().chain(own.preferred.keys());
        prefixes.filter(|prefix| self.scope(prefix).key.as_ref() != own.preferred_key(prefix))
    }
}

impl Scope {
    /// Retires the current key in favour of another one.
    pub(super) fn change(&mut self, key: Option<&String>, generation: u64) {
        self.retired.extend(self.key.take());
        self.retired.retain(|retired| Some(retired) != key);
        self.key = key.cloned();
        self.since = generation;
    }
}

impl Announcement {
    /// That of an instance with this configuration, or with none.
    pub(super) fn of(own: Option<&Encryption>, generation: u64) -> Self {
        Self {
            keys: own.map(Encryption::key_ids).unwrap_or_default(),
            preferred: own.map(Encryption::scopes).unwrap_or_default(),
            generation,
        }
    }

    pub(super) fn preferred_key(&self, prefix: &str) -> Option<&String> {
        longest(&self.preferred, prefix)?.as_ref()
    }
}

impl Stored {
    pub(crate) async fn read(store: &SharedStore) -> Result<Self, Error> {
        let found = store.range(RangeRequest::key(RECORD)).await?;
        let kv = found.kvs.first();
        Ok(Self {
            record: kv.map(|kv| Record::parse(&kv.value)).transpose()?,
            modified: kv.map_or(Revision::NONE, |kv| kv.mod_revision),
            revision: found.revision,
        })
    }

    /// Whether the cluster writes with the first keys of a configuration.
    pub(crate) fn follows(&self, with: &Encryption) -> bool {
        let own = Announcement::of(Some(with), 0);
        self.record.as_ref().is_none_or(|record| record.differences(&own).next().is_none())
    }

    pub(super) fn unchanged(&self) -> Compare {
        Compare::mod_revision(RECORD, self.modified)
    }
}

impl Announced {
    pub(super) async fn read(store: &SharedStore) -> Result<Self, Error> {
        let found = store.range(RangeRequest::prefix(ANNOUNCEMENTS)).await?;
        // One that cannot be parsed counts as an instance without keys, which holds every change back.
        let entry = |kv: &KeyValue| {
            let name = String::from_utf8_lossy(&kv.key[ANNOUNCEMENTS.len()..]).into_owned();
            (name, serde_json::from_slice(&kv.value).unwrap_or_default())
        };
        let unchanged = Compare {
            range: KeyRange::prefix(ANNOUNCEMENTS),
            op: CompareOp::Less,
            target: CompareTarget::ModRevision(found.revision.next()),
        };
        Ok(Self { by_name: found.kvs.iter().map(entry).collect(), unchanged: Some(unchanged) })
    }
}

/// The entry with the longest prefix of a text.
fn longest<'a, T>(by_prefix: &'a BTreeMap<String, T>, text: &str) -> Option<&'a T> {
    by_prefix.iter().rfind(|(prefix, _)| text.starts_with(prefix.as_str())).map(|(_, entry)| entry)
}
