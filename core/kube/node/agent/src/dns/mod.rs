//! The DNS names of a cluster's Services, and a DNS server that resolves them.
//!
//! Each node's agent runs a [`DnsServer`] for its pods. The names follow Kubernetes' DNS specification:
//! `web.shop.svc.cluster.local`. Routing traffic to a Service's endpoints is the job of `quorate-network`.
//! The ConfigMap `coredns-custom` in `kube-system` adds hosts, rewrites and the servers of other domains.
//!
//! ```text
//! cache ── Zone (pure) ── answers ── DnsServer ── pods
//!                            └─ other names ── the machine's own resolvers
//! ```
//!
//! Invariants: responses depend on the zone alone, and updating a zone with the changes of the cache gives the same
//! zone as reading it anew. No packet makes the server panic or use more than a fixed amount of memory. Queries for
//! names in the cluster's domain are never forwarded.
//!
//! ```
//! use quorate_agent::dns::{DnsOptions, DnsServer, LiveZone, Upstreams};
//! use quorate_reconcile::Cache;
//! use quorate_seams::Seams;
//! # tokio::runtime::Builder::new_current_thread().enable_all().build()?.block_on(async {
//! let (cache, _feeder) = Cache::builder().synced(quorate_kinds::registry().into(), []);
//! let options = DnsOptions::default().upstreams(Upstreams::Given(Vec::new()));
//! let zone = LiveZone::follow(&cache);
//! let server = DnsServer::bind("127.0.0.1:0".parse()?, zone, options, Seams::system()).await?;
//! println!("dig -p {} @127.0.0.1 dns-version.cluster.local TXT", server.address().port());
//! # Ok::<(), Box<dyn std::error::Error>>(()) })?;
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```

mod answers;
mod custom;
mod live;
mod resolv_conf;
mod respond;
mod server;
mod upstream;
mod zone;

pub use live::LiveZone;
pub(crate) use resolv_conf::ResolvConf;
pub use server::{DnsOptions, DnsServer};
pub use upstream::Upstreams;
pub(crate) use zone::{DOMAIN, Zone};
