//! The leader's care for the members of servers: it removes abandoned learners and, if there is a [`VoterPolicy`],
//! gives the vote of a silent server to one that stands by.

use super::sync::RESYNC_INTERVAL;
use super::{Registry, Server};
use crate::VoterPolicy;
use crate::raft::voters::{self, Observer, STANDBY_TIMEOUT, Situation};
use quorate_member::MemberStore;
use quorate_store::SharedStore;
use std::sync::atomic::Ordering;
use std::time::Duration;

/// Every server asks for a vote by itself, and keeps it.
const NO_POLICY: VoterPolicy = VoterPolicy { count: usize::MAX, replace_after: Duration::MAX };

impl Server {
    /// Takes a vote if one is vacant, and otherwise offers to take one later.
    pub(super) async fn vote_or_stand_by(&self, member: &MemberStore) {
        if member.consensus().voters().len() < self.0.voters.unwrap_or(NO_POLICY).count {
            return member.ask_for_vote().await;
        }
        self.0.is_standby.store(true, Ordering::Relaxed);
        self.sync_soon();
    }

    /// Runs for one term of this server's leadership.
    pub(super) async fn keep_voters(self, leader: MemberStore, store: SharedStore) {
        let clock = &self.0.settings.seams.clock;
        let has_policy = self.0.voters.is_some();
        let interval = if has_policy { self.0.settings.timing.election } else { RESYNC_INTERVAL };
        let mut observer = Observer::default();
        loop {
            clock.tick(interval).await;
            let mut members = observer.observe(&leader, clock.now());
            if members.iter().any(|it| !it.is_voter)
                && let Ok(Some(registry)) = Registry::read(&store).await
            {
                for member in &mut members {
                    member.is_ready = registry.all(&[member.id], |record| record.standby);
                }
            }
            let policy = self.0.voters.unwrap_or(NO_POLICY);
            let situation = Situation {
                policy,
                members,
                candidates: Vec::new(),
                knows_all_candidates: true,
                needs_members: true,
                standbys: 0,
                promote_after: policy.replace_after,
                learner_timeout: STANDBY_TIMEOUT,
            };
            if let Some(step) = situation.decide() {
                voters::apply(&leader, &step).await;
                self.sync_soon();
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        AdvertisedAddress, JoinClient, Layout, MemberLauncher, MemberSettings, RunningMember,
        ServerLauncher, ServerSettings,
    };
    use quorate_seams::{Seams, Task, unused_loopback};
    use quorate_test_support::{eventually, soon};
    use serde_json::Value;
    use std::sync::Arc;

    #[derive(Debug)]
    struct Started {
        server: Server,
        member: Arc<dyn RunningMember>,
        token: String,
        _sync: Task<()>,
        _dir: tempfile::TempDir,
    }

    #[quorate_macros::async_impl]
    impl JoinClient for Started {
        fn secret(&self) -> &str {
            &self.token
        }

        async fn send(
            &self,
            request: Value,
        ) -> Result<Value, Box<dyn std::error::Error + Send + Sync>> {
            loop {
                match self.server.admit(&self.member, &request).await {
                    Err(crate::Error::Store(error)) if error.is_transient() => {}
                    answer => return Ok(answer?),
                }
            }
        }
    }

    async fn start(join: Option<Arc<Started>>) -> Arc<Started> {
        let dir = tempfile::tempdir().unwrap();
        let socket = unused_loopback(1).unwrap()[0];
        let mut own =
            ServerSettings::new(AdvertisedAddress::parse(&socket.to_string(), 0).unwrap());
        own.address.peer_port = socket.port();
        own.join = join.map(|it| it as _);
        own.voters = Some(VoterPolicy { count: 3, replace_after: Duration::from_secs(5) });
        let settings = MemberSettings::new(
            Layout::new(dir.path()),
            Default::default(),
            Default::default(),
            Seams::system(),
        );
        let launcher = ServerLauncher::new(own, settings).unwrap();
        launcher.settle().await.unwrap();
        let member = launcher.start(launcher.ids()[0]).await.unwrap();
        member.ready(Duration::MAX).await.unwrap();
        let server = launcher.server().unwrap();
        let sync = server.register(&member).await.unwrap();
        server.vote(&member).await.unwrap();
        let token = server.token().borrow().clone();
        Arc::new(Started { server, member, token, _sync: sync, _dir: dir })
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn a_fourth_server_stands_by_until_a_voter_dies() {
        let mut servers = Vec::new();
        for _ in 0..4 {
            servers.push(soon(start(servers.first().cloned())).await);
        }
        let standby = servers[3].member.durable().unwrap();
        let votes = || standby.voters().contains_key(&standby.id());
        assert!(!votes());
        servers[0].member.kill().await;
        eventually("the replacement", async || votes() && standby.members().len() == 3).await;
        for server in &servers {
            server.member.kill().await;
        }
    }
}
