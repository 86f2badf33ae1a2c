//! The Lease service.

use crate::context::counts::count;
use crate::context::{Context, Shared};
use crate::errors::{TTL_TOO_LARGE, status};
use crate::proto::etcdserverpb as pb;
use crate::proto::servers::lease_server::Lease;
use crate::services::Reply;
use crate::services::auth::Credentials;
use futures::StreamExt;
use futures::stream::{self, BoxStream, FuturesOrdered};
use quorate_store::{Error, Store};
use quorate_types::LeaseId;
use quorate_types::limits::MAX_LEASE_TTL_SECONDS;
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;
use tonic::{Request, Response, Status, Streaming};

/// Most renewals of one stream that wait for the leader; further ones wait in the connection.
const MAX_CONCURRENT_RENEWALS: usize = 64;

#[derive(Debug)]
pub(crate) struct LeaseService(pub(crate) Context);

impl Shared {
    /// Renews a lease; the response for an unknown lease has a TTL of zero.
    async fn renew(
        &self,
        credentials: &Credentials,
        id: i64,
    ) -> Result<pb::LeaseKeepAliveResponse, Status> {
        // Read before the renewal, so that the revision in the header is never newer than a later
        // revocation.
        let header = self.header_now();
        let store = self.store_for(credentials).await.map_err(status)?;
        self.renewed(header, id, store.lease_keep_alive(LeaseId(id)).await)
    }

    /// As [`Shared::renew`], if that needs no waiting.
    fn renew_now(&self, id: i64) -> Option<Result<pb::LeaseKeepAliveResponse, Status>> {
        let core = self.member.core();
        // With authentication on, permissions have to be checked first.
        if core.auth_gate() != 0 {
            return None;
        }
        let header = self.header_now();
        let renewed = core.renew_now(LeaseId(id))?;
        Some(self.renewed(header, id, renewed))
    }

    fn renewed(
        &self,
        header: pb::ResponseHeader,
        id: i64,
        renewed: Result<Duration, Error>,
    ) -> Result<pb::LeaseKeepAliveResponse, Status> {
        let ttl = match renewed {
            Ok(ttl) => {
                count(&self.counts.leases_renewed);
                seconds(ttl)
            }
            Err(Error::LeaseNotFound(_)) => 0,
            Err(error) => return Err(status(error)),
        };
        Ok(pb::LeaseKeepAliveResponse { header: Some(header), id, ttl })
    }
}

fn seconds(ttl: Duration) -> i64 {
    i64::try_from(ttl.as_secs()).unwrap_or(i64::MAX)
}

#[quorate_macros::async_impl]
impl Lease for LeaseService {
    type LeaseKeepAliveStream = BoxStream<'static, Result<pb::LeaseKeepAliveResponse, Status>>;

    async fn lease_grant(
        &self,
        request: Request<pb::LeaseGrantRequest>,
    ) -> Reply<pb::LeaseGrantResponse> {
        let store = self.0.store(request.metadata(), request.extensions()).await?;
        let pb::LeaseGrantRequest { ttl, id } = request.into_inner();
        if ttl > MAX_LEASE_TTL_SECONDS {
            return Err(Status::out_of_range(TTL_TOO_LARGE));
        }
        // Shorter TTLs are raised to the minimum.
        let ttl = Duration::from_secs(u64::try_from(ttl).unwrap_or(0).max(1));
        let granted = store.lease_grant(LeaseId(id), ttl).await.map_err(status)?;
        Ok(Response::new(pb::LeaseGrantResponse {
            header: Some(self.0.header_now()),
            id: granted.id.0,
            ttl: seconds(granted.ttl),
            error: String::new(),
        }))
    }

    async fn lease_revoke(
        &self,
        request: Request<pb::LeaseRevokeRequest>,
    ) -> Reply<pb::LeaseRevokeResponse> {
        let store = self.0.store(request.metadata(), request.extensions()).await?;
        store.lease_revoke(LeaseId(request.into_inner().id)).await.map_err(status)?;
        Ok(Response::new(pb::LeaseRevokeResponse { header: Some(self.0.header_now()) }))
    }

    async fn lease_keep_alive(
        &self,
        request: Request<Streaming<pb::LeaseKeepAliveRequest>>,
    ) -> Reply<<Self as Lease>::LeaseKeepAliveStream> {
        let context = Arc::clone(&self.0);
        let credentials = Arc::new(Credentials::of(request.metadata(), request.extensions()));
        let mut requests = request.into_inner().fuse();
        // Renewals that have to wait; later ones are answered after them.
        let mut waiting = FuturesOrdered::new();
        let answers = stream::poll_fn(move |cx| {
            while waiting.len() < MAX_CONCURRENT_RENEWALS
                && let Poll::Ready(Some(request)) = requests.poll_next_unpin(cx)
            {
                if waiting.is_empty()
                    && let Ok(pb::LeaseKeepAliveRequest { id }) = &request
                    && let Some(renewed) = context.renew_now(*id)
                {
                    return Poll::Ready(Some(renewed));
                }
                let (context, credentials) = (Arc::clone(&context), Arc::clone(&credentials));
                waiting.push_back(async move { context.renew(&credentials, request?.id).await });
            }
            match waiting.poll_next_unpin(cx) {
                Poll::Ready(None) if !requests.is_done() => Poll::Pending,
                answered => answered,
            }
        });
        Ok(Response::new(answers.boxed()))
    }

    async fn lease_time_to_live(
        &self,
        request: Request<pb::LeaseTimeToLiveRequest>,
    ) -> Reply<pb::LeaseTimeToLiveResponse> {
        let store = self.0.store(request.metadata(), request.extensions()).await?;
        let pb::LeaseTimeToLiveRequest { id, keys } = request.into_inner();
        let mut response = pb::LeaseTimeToLiveResponse { id, ttl: -1, ..Default::default() };
        let found = match keys {
            true => store.lease_time_to_live(LeaseId(id)).await,
            false => store.lease_remaining(LeaseId(id)).await,
        };
        match found {
            Ok(found) => {
                response.ttl = seconds(found.remaining);
                response.granted_ttl = seconds(found.granted);
                response.keys = found.keys;
            }
            Err(Error::LeaseNotFound(_)) => {}
            Err(error) => return Err(status(error)),
        }
        response.header = Some(self.0.header_now());
        Ok(self.0.backlog.respond(response))
    }

    async fn lease_leases(
        &self,
        request: Request<pb::LeaseLeasesRequest>,
    ) -> Reply<pb::LeaseLeasesResponse> {
        let store = self.0.store(request.metadata(), request.extensions()).await?;
        let leases = store.leases().await.map_err(status)?;
        let leases = leases.into_iter().map(|id| pb::LeaseStatus { id: id.0 }).collect();
        let header = Some(self.0.header_now());
        Ok(self.0.backlog.respond(pb::LeaseLeasesResponse { header, leases }))
    }
}
