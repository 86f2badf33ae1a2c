//! Opens the log of a member, and repairs it as `Member::start` does.

use super::{CLUSTER, Cluster, Failure, LOG_DIR};
use quorate_log::{Identity, RaftLog};
use quorate_mvcc::Mvcc;
use quorate_raft::{Error, LogRepair, Rebuild};
use quorate_sim_hosts::SimTransport;
use quorate_types::MemberId;
use std::path::Path;

impl Cluster {
    pub(super) async fn open_log(
        &self,
        id: MemberId,
        state: &Mvcc,
        transport: &SimTransport,
    ) -> Result<RaftLog, Failure> {
        let opened = self.open_or_repair(id, state, transport).await;
        let intact = self.nodes().get_mut(&id).and_then(|node| node.intact_disk.take());
        if let Some(intact) = intact
            && matches!(opened, Err(Failure::Damaged(_)))
        {
            self.nodes().entry(id).and_modify(|node| node.disk = intact);
            return self.open_or_repair(id, state, transport).await;
        }
        opened
    }

    async fn open_or_repair(
        &self,
        id: MemberId,
        state: &Mvcc,
        transport: &SimTransport,
    ) -> Result<RaftLog, Failure> {
        let disk = self.nodes()[&id].disk.clone();
        let was_damaged =
            self.nodes().get(&id).is_some_and(|it| it.damaged || it.intact_disk.is_some());
        let dir = Path::new(LOG_DIR);
        let identity = Identity { cluster: CLUSTER, member: id };
        let sizes = quorate_log::Options {
            segment_bytes: self.plan.segment_bytes,
            cache_bytes: self.plan.cache_bytes,
            spare_segments: 2,
            birth: self.random.next_u64(),
        };
        let options = self.raft_options(id);
        let applied = state.applied();
        let clock = &*transport.clock;
        let mut fetched = None;
        let log = match RaftLog::open(disk.shared(), dir, identity, sizes) {
            Err(error) if error.is_damage() && was_damaged => {
                let repair = LogRepair::new(disk.shared(), dir, identity, sizes)?;
                let repaired = repair.run(&options, &applied, transport, clock).await?;
                fetched = repaired.state;
                repaired.log
            }
            opened => opened?,
        };
        // After a crash between a repair and the installation of its state.
        let rebuild = Rebuild::new(&options, &log);
        if was_damaged && fetched.is_none() && !rebuild.log_continues(&applied) {
            fetched = Some(rebuild.fetch(&applied, transport, clock).await?);
        }
        if let Some(fetched) = fetched {
            state.install(&fetched.dir()).map_err(|error| Failure::Other(error.to_string()))?;
        }
        Ok(log)
    }
}

impl From<quorate_log::Error> for Failure {
    fn from(error: quorate_log::Error) -> Self {
        Self::Other(error.to_string())
    }
}

impl From<Error> for Failure {
    fn from(error: Error) -> Self {
        match error {
            Error::LogLost { .. } | Error::NoOtherMember | Error::NoStateSent { .. } => {
                Self::Damaged(error.to_string())
            }
            Error::SetBack { .. } => Self::SetBack(error.to_string()),
            other => Self::Other(other.to_string()),
        }
    }
}
