//! `lease`: how late the keys of many leases go that expire at the same time.

use super::Options;
use super::data::{all_keys, put};
use super::server::Server;
use crate::Outcome;
use crate::figure::print;
use futures::{StreamExt, TryStreamExt, stream};
use quorate_etcd::proto::etcdserverpb::{
    self as pb, kv_client::KvClient, lease_client::LeaseClient,
};
use std::time::{Duration, Instant};

const LEASES: u64 = 20_000;
const TTL_SECONDS: u32 = 10;
const IN_FLIGHT: usize = 256;
const TIMEOUT: Duration = Duration::from_secs(120);

pub(super) async fn run(options: &Options) -> Outcome<()> {
    let server = Server::start(options).await?;
    let kv = &KvClient::connect(server.url.clone()).await?;
    let leases = &LeaseClient::connect(server.url.clone()).await?;
    let grant = |key| async move {
        let request = pb::LeaseGrantRequest { ttl: TTL_SECONDS.into(), id: 0 };
        let lease = leases.clone().lease_grant(request).await?.into_inner().id;
        kv.clone().put(pb::PutRequest { lease, ..put(key, 0) }).await.map(drop)
    };
    stream::iter(0..LEASES).map(grant).buffer_unordered(IN_FLIGHT).try_collect::<()>().await?;
    let expiry = Instant::now() + Duration::from_secs(TTL_SECONDS.into());
    tokio::time::sleep_until(expiry.into()).await;
    let count = pb::RangeRequest { count_only: true, ..all_keys() };
    while kv.clone().range(count.clone()).await?.into_inner().count > 0 {
        if expiry.elapsed() > TIMEOUT {
            return Err("the leases do not expire".into());
        }
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    print(
        format!("{LEASES} leases expire: until all are gone"),
        "s",
        [expiry.elapsed().as_secs_f64()],
    );
    Ok(())
}
