//! Which settings are compared, and the text of their values.
//!
//! Invariant: names and texts stay as they are, because instances of different releases compare them.

use crate::MemberTiming;
use crate::assembly::StoreSettings;
use quorate_embedded::{AutopilotSettings, VoterPolicy};
use quorate_store::AutoCompaction;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// Values by the names of their settings.
#[derive(Clone, Debug, Default)]
pub(crate) struct Settings(pub(super) BTreeMap<String, String>);

impl Settings {
    /// Those that instances and the servers of a `Cluster` have.
    pub(crate) fn new(store: &StoreSettings, lease: Duration) -> Self {
        let MemberTiming { heartbeat, election } = store.timing;
        let history = match store.limits.kept {
            AutoCompaction::Off => "all".to_owned(),
            AutoCompaction::Periodic(time) => format!("{time:?}"),
            AutoCompaction::Revision(count) => format!("{count} revisions"),
        };
        let scopes = store.encryption.iter().flat_map(|keys| keys.scopes().into_values());
        let mut settings = Self::default();
        settings.set("encryption", list(scopes.flatten()));
        settings.set("history", history);
        settings.set("lease", format!("{lease:?}"));
        settings.set("machines", list(store.machines.names().into_iter().map(str::to_owned)));
        settings.set("quota", store.limits.quota.to_string());
        settings.set("timing", format!("heartbeat {heartbeat:?}, election {election:?}"));
        settings
    }

    /// Adds those of a server by which the leader chooses voters.
    pub(crate) fn with_voters(mut self, policy: VoterPolicy) -> Self {
        self.set("voters", policy.count.to_string());
        self.set("replace_voter_after", format!("{:?}", policy.replace_after));
        self
    }

    /// Those of an instance.
    pub(crate) fn of_instance(
        store: &StoreSettings,
        lease: Duration,
        own: &AutopilotSettings,
    ) -> Self {
        let mut settings = Self::new(store, lease).with_voters(own.voters);
        // Only voters take backups, and votes move.
        if own.may_vote {
            let backups = if store.backups.is_some() { "scheduled" } else { "none" };
            settings.set("backups", backups.to_owned());
        }
        settings.set("standbys", own.wanted_standbys().to_string());
        // The default is two delays, one for standbys and one for other instances.
        if own.promote_after.is_none() {
            settings.set("replace_voter_after", "default".to_owned());
        }
        settings
    }

    fn set(&mut self, name: &str, value: String) {
        self.0.insert(name.to_owned(), value);
    }
}

fn list(names: impl Iterator<Item = String>) -> String {
    let sorted: BTreeSet<_> = names.collect();
    let names: Vec<_> = sorted.into_iter().collect();
    if names.is_empty() { "none".to_owned() } else { names.join(", ") }
}

/// A lease is renewed when a third of it has passed, and the rest has to outlast the two election timeouts in which a dead
/// leader is replaced.
pub(crate) fn warn_of_short_lease(lease: Duration, timing: MemberTiming) {
    let minimum = timing.election.saturating_mul(3);
    if lease < minimum {
        tracing::warn!(
            "the lease of {lease:?} is too short to survive an election, so this instance gives up \
             its items when the leader fails: set `lease` to at least {minimum:?}, which is three \
             election timeouts"
        );
    }
}
