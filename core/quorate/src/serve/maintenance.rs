//! Carries out the requests of `AdminClient`.

use crate::maintenance::StoreHandle;
use crate::{Error, Maintenance};
use futures::future::join_all;
use quorate_control_plane::admin::{Maintainer, Request};
use quorate_macros::async_impl;
use quorate_member::Role;
use serde_json::{Value, json};
use std::io::Write;

#[async_impl]
impl Maintainer for StoreHandle {
    type Error = Error;

    fn is_transient(error: &Error) -> bool {
        matches!(error, Error::Store(error) if error.is_transient())
            || matches!(error, Error::Machine(error) if error.is_transient())
    }

    async fn perform(&self, request: Request<'_>) -> Result<Value, Error> {
        let maintenance = Maintenance { handle: self };
        match request {
            Request::Members => return Ok(members(&maintenance).await),
            Request::Status => return store(&maintenance).await,
            Request::Verify => return verify(&maintenance).await,
            Request::Compact => return Ok(json!({ "revision": maintenance.compact().await?.0 })),
            Request::AddMember(name, address) => maintenance.add_member(name, address).await?,
            Request::ReplaceMember(name, at) => maintenance.replace_member(name, at).await?,
            Request::RemoveMember(name) => maintenance.remove_member(name).await?,
            Request::MoveLeader(name) => maintenance.move_leader(name).await?,
            Request::Join(request) => {
                return Ok(maintenance.server()?.admit(&maintenance.any()?, request).await?);
            }
            Request::CreateServerToken(ttl) => {
                return Ok(json!(
                    maintenance.server()?.create_token(&maintenance.any()?, ttl).await?
                ));
            }
            Request::RotatePeerAuthority => maintenance.rotate_peer_authority().await?,
            Request::Defragment => maintenance.defragment().await?,
            other => return Err(Error::other(format!("{other:?} is not supported"))),
        }
        Ok(json!({}))
    }

    async fn check_backup(&self) -> Result<(), Error> {
        Maintenance { handle: self }.check_copyable()
    }

    async fn backup(&self, to: Box<dyn Write + Send>) -> Result<u64, Error> {
        Ok(Maintenance { handle: self }.backup_to(to).await?.1)
    }
}

async fn members(maintenance: &Maintenance<'_>) -> Value {
    let leader = maintenance.leader();
    let running = maintenance.any().ok();
    let Some(own) = running.as_ref().and_then(|running| running.durable()) else {
        return json!([]);
    };
    let members = own.members().into_iter().map(|member| async move {
        let reachable = own.core().reaches(&member).await;
        let peer = own.core().consensus().peers().into_iter().find(|peer| peer.id == member.id);
        let round_trip = peer.and_then(|peer| peer.round_trip).filter(|_| reachable);
        json!({
            "id": format!("{:x}", member.id.0), "name": member.name, "address": member.addr,
            "votes": member.role == Role::Voter, "leads": leader == Some(member.id), "reachable": reachable,
            "roundTripMicros": round_trip.and_then(|time| u64::try_from(time.as_micros()).ok()),
        })
    });
    join_all(members).await.into()
}

async fn store(maintenance: &Maintenance<'_>) -> Result<Value, Error> {
    let sizes = maintenance.sizes().await?.into_iter().map(|size| {
        json!({
            "member": format!("{:x}", size.member.0), "bytes": size.bytes, "quota": size.quota,
            "full": size.full,
        })
    });
    let (alarms, majority) = (maintenance.alarms().await, maintenance.has_majority().await);
    let alarms = alarms.iter().map(|alarm| json!(format!("{:?}", alarm.kind)));
    Ok(
        json!({ "sizes": sizes.collect::<Value>(), "alarms": alarms.collect::<Value>(), "majority": majority }),
    )
}

async fn verify(maintenance: &Maintenance<'_>) -> Result<Value, Error> {
    let found = maintenance.verify().await?;
    let members = found.hashes.iter().map(|(id, hash)| {
        let (hash, error) = match hash {
            Ok(hash) => (json!(hash.hash), Value::Null),
            Err(error) => (Value::Null, json!(error)),
        };
        json!({ "id": format!("{:x}", id.0), "hash": hash, "error": error })
    });
    let members: Value = members.collect();
    Ok(json!({ "revision": found.revision.0, "same": found.is_whole(), "members": members }))
}
