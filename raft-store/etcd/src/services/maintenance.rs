//! The Maintenance service.

use crate::context::Context;
use crate::convert::wire_alarm;
use crate::errors::status;
use crate::proto::etcdserverpb as pb;
use crate::proto::servers::maintenance_server::Maintenance;
use crate::services::Reply;
use crate::snapshot;
use crate::version::{cluster_version, minor};
use futures::stream::BoxStream;
use pb::alarm_request::AlarmAction;
use quorate_member::{Alarm, AlarmKind};
use quorate_seams::timeout;
use quorate_store::Store;
use quorate_types::{LeaseId, MemberId, Revision};
use tonic::{Request, Response, Status};

#[derive(Debug)]
pub(crate) struct MaintenanceService(pub(crate) Context);

/// An alarm in Go's text format, including the trailing space.
fn alarm_text(alarm: &Alarm) -> String {
    let kind = wire_alarm(alarm).alarm().as_str_name();
    format!("memberID:{} alarm:{kind} ", alarm.member.0)
}

/// Fields that only the status of etcd 3.6 and later has.
fn newer(context: &Context) -> pb::StatusResponse {
    let version = &context.options.version;
    if minor(version) < (3, 6) {
        return pb::StatusResponse::default();
    }
    pb::StatusResponse {
        storage_version: cluster_version(version),
        db_size_quota: i64::try_from(context.member.quota_bytes()).unwrap_or(i64::MAX),
        downgrade_info: Some(pb::DowngradeInfo::default()),
        ..Default::default()
    }
}

impl MaintenanceService {
    /// Raises an alarm and returns it.
    async fn raise(&self, request: &pb::AlarmRequest) -> Result<Vec<Alarm>, Status> {
        let Some(alarm) = alarm_in(request) else { return Ok(Vec::new()) };
        self.0.member.raise(alarm).await.map_err(status)?;
        Ok(vec![alarm])
    }

    /// Disarms an alarm and returns it; returns nothing if it was not raised.
    async fn disarm(&self, request: &pb::AlarmRequest) -> Result<Vec<Alarm>, Status> {
        let raised = self.0.member.alarms().await.map_err(status)?;
        let alarm = alarm_in(request).filter(|alarm| raised.contains(alarm));
        let Some(alarm) = alarm else { return Ok(Vec::new()) };
        self.0.member.disarm(alarm).await.map_err(status)?;
        Ok(vec![alarm])
    }
}

/// The alarm in a request, if it names one.
fn alarm_in(request: &pb::AlarmRequest) -> Option<Alarm> {
    let kind = match request.alarm() {
        pb::AlarmType::None => return None,
        pb::AlarmType::Nospace => AlarmKind::NoSpace,
        pb::AlarmType::Corrupt => AlarmKind::Corrupt,
    };
    Some(Alarm { member: MemberId(request.member_id), kind })
}

#[quorate_macros::async_impl]
impl Maintenance for MaintenanceService {
    type SnapshotStream = BoxStream<'static, Result<pb::SnapshotResponse, Status>>;

    async fn alarm(&self, request: Request<pb::AlarmRequest>) -> Reply<pb::AlarmResponse> {
        match request.get_ref().action == i32::from(AlarmAction::Get) {
            true => self.0.require_named(&request).await?,
            false => self.0.require_root(&request).await?,
        }
        let request = request.into_inner();
        let alarms = match AlarmAction::try_from(request.action) {
            Ok(AlarmAction::Get) => self.0.member.alarms().await.map_err(status)?,
            Ok(AlarmAction::Activate) => self.raise(&request).await?,
            Ok(AlarmAction::Deactivate) => self.disarm(&request).await?,
            // etcd does nothing in this case and returns an empty list.
            Err(_) => Vec::new(),
        };
        let alarms = alarms.iter().map(wire_alarm).collect();
        Ok(Response::new(pb::AlarmResponse { header: Some(self.0.header_now()), alarms }))
    }

    async fn status(&self, request: Request<pb::StatusRequest>) -> Reply<pb::StatusResponse> {
        self.0.require_named(&request).await?;
        let member = &self.0.member;
        let now = member.status();
        let size = i64::try_from(member.size().await.map_err(status)?).unwrap_or(i64::MAX);
        let (last, applied) = member.log_position();
        let leader = now.leader.filter(|_| self.0.rules.has_leader());
        let leaderless = leader.is_none().then(|| crate::errors::NO_LEADER.to_owned());
        let alarms = member.raised_alarms().into_iter();
        let errors = leaderless.into_iter().chain(alarms.map(|alarm| alarm_text(&alarm))).collect();
        Ok(Response::new(pb::StatusResponse {
            header: Some(self.0.header(now.revision)),
            version: self.0.options.version.clone(),
            db_size: size,
            leader: leader.map_or(0, |leader| leader.0),
            raft_index: last.0,
            raft_term: now.term.0,
            raft_applied_index: applied.0,
            errors,
            db_size_in_use: size,
            is_learner: self.0.rules.is_learner(),
            ..newer(&self.0)
        }))
    }

    async fn defragment(
        &self,
        request: Request<pb::DefragmentRequest>,
    ) -> Reply<pb::DefragmentResponse> {
        self.0.require_root(&request).await?;
        self.0.member.defragment().await.map_err(status)?;
        Ok(Response::new(pb::DefragmentResponse { header: Some(self.0.header_now()) }))
    }

    async fn hash(&self, request: Request<pb::HashRequest>) -> Reply<pb::HashResponse> {
        self.0.require_root(&request).await?;
        let store = self.0.store(request.metadata(), request.extensions()).await?;
        let kept = self.0.member.hash_kv(Revision::NONE).await.map_err(status)?;
        let leases = store.leases().await.map_err(status)?;
        // etcd hashes the bytes of its backend, which also depend on their history.
        let add = |hash, lease: &LeaseId| crc32c::crc32c_append(hash, &lease.0.to_le_bytes());
        let hash = leases.iter().fold(kept.hash, add);
        let header = Some(self.0.header(kept.current));
        Ok(Response::new(pb::HashResponse { header, hash }))
    }

    async fn hash_kv(&self, request: Request<pb::HashKvRequest>) -> Reply<pb::HashKvResponse> {
        self.0.require_root(&request).await?;
        let revision = Revision(request.into_inner().revision);
        let hash = self.0.member.hash_kv(revision).await.map_err(status)?;
        Ok(Response::new(pb::HashKvResponse {
            header: Some(self.0.header(hash.current)),
            hash: hash.hash,
            // etcd returns -1 before the first compaction.
            hash_revision: if revision > Revision::NONE { revision.0 } else { hash.current.0 },
            compact_revision: if hash.compacted == Revision::NONE { -1 } else { hash.compacted.0 },
        }))
    }

    async fn snapshot(
        &self,
        request: Request<pb::SnapshotRequest>,
    ) -> Reply<<Self as Maintenance>::SnapshotStream> {
        self.0.require_root(&request).await?;
        Ok(Response::new(snapshot::stream(&self.0, self.0.members())))
    }

    async fn move_leader(
        &self,
        request: Request<pb::MoveLeaderRequest>,
    ) -> Reply<pb::MoveLeaderResponse> {
        self.0.require_root(&request).await?;
        let target = MemberId(request.into_inner().target_id);
        let member = &self.0.member;
        if member.status().leading().is_none() {
            return Err(Status::failed_precondition("etcdserver: not leader"));
        }
        if !member.voters().contains_key(&target) {
            return Err(Status::failed_precondition("etcdserver: bad leader transferee"));
        }
        member.transfer_leadership(target).await;
        let mut seen = member.status_watch();
        let leads = async { seen.wait_for(|now| now.leader == Some(target)).await.is_ok() };
        let limit = member.timing().request_timeout();
        if timeout(&*self.0.clock, limit, leads).await != Some(true) {
            let late = "etcdserver: request timed out, leader transfer took too long";
            return Err(Status::unknown(late));
        }
        Ok(Response::new(pb::MoveLeaderResponse { header: Some(self.0.header_now()) }))
    }
}
