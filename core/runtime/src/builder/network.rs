//! How an instance finds the others, and whether it votes.

use super::InstanceBuilder;
use crate::{ClusterId, Error, Instance, InstanceId, MemberTiming, Result, Secret};
use quorate_embedded::remote::SharedNetwork;
use quorate_embedded::{Autopilot, AutopilotSettings, VoterPolicy};
use quorate_member::Platform;
use quorate_placement::Observer;
use quorate_seams::Seams;
use std::sync::Arc;
use std::time::Duration;

/// The address of an instance that no other one is to reach.
const LONE_ADDRESS: &str = "127.0.0.1:0";

#[derive(Clone, Debug, Default)]
pub(super) struct NetworkSettings {
    pub(super) address: Option<String>,
    listen: Option<String>,
    seeds: Option<Vec<String>>,
    dns: Option<String>,
    founder: Option<InstanceId>,
    secret: Option<Secret>,
    voters: VoterPolicy,
    standbys: Option<usize>,
    promote_after: Option<Duration>,
    may_found: bool,
    never_votes: bool,
    pub(super) never_leads: bool,
    simulated: Option<SharedNetwork>,
}

/// # Forming a cluster
impl InstanceBuilder {
    /// The `host:port` at which other instances reach this one. Without it, the instance is a
    /// cluster of its own.
    pub fn address(mut self, address: impl Into<String>) -> Self {
        self.network.address = Some(address.into());
        self
    }

    /// The socket to bind. By default it is the port of [`address`](Self::address) on all
    /// interfaces, or only that address if it is a loopback address.
    pub fn listen(mut self, socket: impl Into<String>) -> Self {
        self.network.listen = Some(socket.into());
        self
    }

    /// The addresses of the founders, the same on every instance. They found the cluster together,
    /// after [`Instance::found`] or with [`may_found`](Self::may_found); on loopback they need neither.
    /// Other instances join through any of them.
    pub fn seeds<S: Into<String>>(mut self, seeds: impl IntoIterator<Item = S>) -> Self {
        self.network.seeds = Some(seeds.into_iter().map(Into::into).collect());
        self
    }

    /// A `name:port` that resolves to the instances. An answer of DNS may be partial, so it only
    /// finds a cluster: found one with [`founder`](Self::founder) or [`Instance::found`].
    pub fn dns(mut self, name: impl Into<String>) -> Self {
        self.network.dns = Some(name.into());
        self
    }

    /// Permits the seeds to found a cluster without [`Instance::found`], as an installer may for the first start. Do not
    /// leave it set: seeds that have all lost their disks would found an empty cluster.
    pub fn may_found(mut self, may_found: bool) -> Self {
        self.network.may_found = may_found;
        self
    }

    /// Lets the instance with this id found the cluster alone. A waiting instance logs its id, which is
    /// lost with its disk, so the setting can stay on all instances.
    pub fn founder(mut self, id: InstanceId) -> Self {
        self.network.founder = Some(id);
        self
    }

    /// The secret by which the instances know each other. Its holder can read and write everything.
    pub fn secret(mut self, secret: Secret) -> Self {
        self.network.secret = Some(secret);
        self
    }

    /// How many instances vote and have the data: 1, 3, 5, 7 or 9; 3 by default.
    pub fn voters(mut self, count: usize) -> Self {
        self.network.voters.count = count;
        self
    }

    /// How many further instances have the data without a vote, so that they can take one at once: up
    /// to 9. The default is 2, or a majority of the voters if that is more.
    pub fn standbys(mut self, count: usize) -> Self {
        self.network.standbys = Some(count);
        self
    }

    /// Whether this instance may be given the data and a vote, as it may by default.
    pub fn may_vote(mut self, may_vote: bool) -> Self {
        self.network.never_votes = !may_vote;
        self
    }

    /// Whether this instance may stay the leader, as it may by default. Without that it still votes, and leads only until
    /// another voter can. That suits a small third machine beside two servers.
    pub fn may_lead(mut self, may_lead: bool) -> Self {
        self.network.never_leads = !may_lead;
        self
    }

    /// How long a voter may be silent before another instance gets its vote. By default, a standby gets
    /// it after five seconds, and an instance without the data after a minute.
    pub fn replace_voter_after(mut self, delay: Duration) -> Self {
        self.network.voters.replace_after = delay;
        self.network.promote_after = Some(delay);
        self
    }

    /// Raft's heartbeat interval and election timeout.
    pub fn timing(mut self, timing: MemberTiming) -> Self {
        self.store.timing = timing;
        self
    }

    /// Runs the instance in a simulation, without sockets, TLS or RocksDB.
    #[doc(hidden)]
    pub fn simulated(
        mut self,
        seams: Seams,
        network: SharedNetwork,
        platform: Arc<dyn Platform>,
        observer: Arc<dyn Observer>,
    ) -> Self {
        self.network.simulated = Some(network);
        self.store.platform = Some(platform);
        self.profile.observer = Some(observer);
        self.seams(seams)
    }

    /// Where and how a command finds the cluster: this instance's own address comes first.
    #[cfg(feature = "cli")]
    pub(crate) fn access(&self) -> crate::client::Access {
        let NetworkSettings { address, seeds, dns, secret, .. } = self.network.clone();
        crate::client::Access { address, seeds: seeds.unwrap_or_default(), dns, secret }
    }

    pub(super) fn autopilot_settings(&self) -> Result<AutopilotSettings> {
        let network = self.network.clone();
        network.check()?;
        let address = network.address.unwrap_or_else(|| LONE_ADDRESS.to_owned());
        let mut own =
            AutopilotSettings::new(address, network.secret.unwrap_or_else(Secret::generate));
        self.profile.describe(&mut own);
        own.is_standalone = self.network.address.is_none();
        own.listen = network.listen;
        own.seeds = network.seeds.unwrap_or_default();
        own.dns = network.dns;
        own.founder = network.founder;
        own.may_found = network.may_found;
        own.voters = network.voters;
        own.standbys = network.standbys;
        own.promote_after = network.promote_after;
        own.may_vote = !network.never_votes;
        own.network = network.simulated;
        Ok(own)
    }
}

impl NetworkSettings {
    fn check(&self) -> Result<()> {
        // No list of seeds can name a port that has yet to be chosen.
        let has_fixed_port = self.address.as_ref().is_some_and(|it| !it.trim_end().ends_with(":0"));
        if self.seeds.as_ref().map_or(has_fixed_port, Vec::is_empty) && self.dns.is_none() {
            let reason = "none are set, so every instance would found a cluster of its own: list the \
                          founders (QUORATE_SEEDS), which may be this instance alone";
            return Err(Error::setting("seeds", reason));
        }
        let expects_others = self.seeds.is_some() || self.dns.is_some() || self.listen.is_some();
        if expects_others && self.address.is_none() {
            let reason =
                "must be the host:port at which other instances reach this one (QUORATE_ADDRESS)";
            return Err(Error::setting("address", reason));
        }
        if self.address.is_some() && self.secret.is_none() && self.simulated.is_none() {
            let reason = "must be set, and the same on all instances (QUORATE_SECRET): generate it \
                          with `openssl rand -hex 32`";
            return Err(Error::setting("secret", reason));
        }
        Ok(())
    }
}

/// # Founding by hand
impl Instance {
    /// Permits the seeds to found the cluster, through the seed at this address, and waits until they have. Repeating the
    /// call on any seed is harmless. Of instances that have only [`dns`](InstanceBuilder::dns), the one at this address
    /// founds the cluster alone, so always call the same one.
    ///
    /// # Errors
    /// That instance cannot be reached with this secret, or refuses.
    #[quorate_macros::boxed]
    pub async fn found(address: &str, secret: &Secret) -> Result<ClusterId> {
        Ok(Autopilot::found(address, secret, &Seams::system()).await?)
    }
}
