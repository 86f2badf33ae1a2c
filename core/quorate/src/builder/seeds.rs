//! Servers that form their cluster by seeds and a secret, and votes that move among servers.

use super::ClusterBuilder;
use crate::Error;
use quorate_embedded::{AutopilotSettings, SeedLauncher, VoterPolicy};
use quorate_runtime::{InstanceId, Secret};
use std::sync::Arc;

/// All are taken when the launcher is chosen.
#[derive(Default)]
pub(super) struct VotingSettings {
    pub(super) policy: Option<VoterPolicy>,
    seeded: Option<AutopilotSettings>,
    pub(super) founder: Option<InstanceId>,
    pub(super) may_found: bool,
}

impl ClusterBuilder {
    /// Forms the cluster as [instances](crate::runtime::InstanceBuilder::seeds) do, in place of [`Self::peers`] or a
    /// token. Other servers reach this one's store at `address`, and `seeds` are the addresses of the founders. Three
    /// servers vote, and a silent one is replaced after a minute.
    ///
    /// Only servers get the secret. Nodes join with [their token](crate::Cluster::join_token), and never vote.
    ///
    /// ```no_run
    /// # fn example() -> quorate::Result<()> {
    /// let secret = quorate::runtime::Secret::read("/etc/shop/secret")?;
    /// let founders = ["a:7400", "b:7400", "c:7400"];
    /// let builder = quorate::Cluster::builder().data_dir("data").seeds("a:7400", founders, secret);
    /// # Ok(()) }
    /// ```
    #[must_use]
    pub fn seeds<S: Into<String>>(
        mut self,
        address: impl Into<String>,
        seeds: impl IntoIterator<Item = S>,
        secret: Secret,
    ) -> Self {
        let mut own = AutopilotSettings::new(address, secret);
        own.seeds = seeds.into_iter().map(Into::into).collect();
        self.voting.seeded = Some(own);
        self
    }

    /// Derives the launcher from these settings. A server that joins with a token has taken the policy before.
    pub(super) fn resolve_seeds(&mut self) -> Result<(), Error> {
        let fail = |field, reason: &str| Err(Error::Builder { field, reason: reason.to_owned() });
        let Some(mut own) = self.voting.seeded.take() else {
            if self.voting.policy.is_some() {
                return fail("voters", "require `seeds`, or servers that join with a token");
            }
            if self.voting.founder.is_some() {
                return fail("founder", "requires `seeds`");
            }
            return Ok(());
        };
        if self.peer_launcher.is_some() {
            return fail(
                "seeds",
                "exclude `peers` and joining with a token; `instance_info` names this server",
            );
        }
        if self.store.data_dir.is_none() {
            return fail("seeds", "require a data_dir");
        }
        if own.seeds.is_empty() {
            return fail("seeds", "must list the founders, which may be this server alone");
        }
        self.profile.describe(&mut own);
        own.founder = self.voting.founder.take();
        own.may_found = self.voting.may_found;
        own.voters = self.voting.policy.take().unwrap_or_default();
        self.peer_launcher =
            Some(Arc::new(move |settings| Ok(Arc::new(SeedLauncher::new(own.clone(), settings)))));
        Ok(())
    }
}
