//! What a member has in the place of its sockets and of RocksDB.

use super::network::{address, host_at};
use crate::Invariant;
use crate::cluster::Cluster;
use quorate_macros::async_impl;
use quorate_member::net::{PeerAuthority, TlsError};
use quorate_member::{MemberOptions, Platform};
use quorate_mvcc::StateDb;
use quorate_raft::{Inbound, Transport};
use quorate_seams::{Host, Task, spawn};
use quorate_sim_hosts::{Listener, Net, SavedState, SimTransport};
use std::future::pending;
use std::net::IpAddr;
use std::path::Path;
use std::sync::Arc;

/// These are small, so that a short run fills segments and takes snapshots.
const SEGMENT_BYTES: u64 = 64 << 10;
const SNAPSHOT_AFTER_ENTRIES: u64 = 200;

#[derive(Debug)]
pub(super) struct SimPlatform {
    pub(super) cluster: Arc<Cluster>,
    pub(super) host: Host,
}

/// Disconnects a member when it stops.
struct Listening {
    net: Arc<Net>,
    host: Host,
}

#[async_impl]
impl Platform for SimPlatform {
    fn tune(&self, mut options: MemberOptions) -> MemberOptions {
        options.log.segment_bytes = SEGMENT_BYTES;
        options.snapshots(SNAPSHOT_AFTER_ENTRIES, self.cluster.plan.keep_entries)
    }

    fn state(&self, dir: &Path) -> Result<Arc<dyn StateDb>, quorate_mvcc::Error> {
        Ok(Arc::new(SavedState::open(dir)?))
    }

    fn transport(&self, options: &MemberOptions) -> Arc<dyn Transport> {
        Arc::new(SimTransport {
            net: self.cluster.net.clone(),
            host: self.host,
            cluster: options.cluster,
            clock: self.cluster.control.clock(self.host),
            route: |peer| host_at(&peer.addr),
        })
    }

    fn serve(&self, options: &MemberOptions, inbound: Arc<dyn Inbound>) -> Task<()> {
        let Cluster { net, journal, history, .. } = &*self.cluster;
        let MemberOptions { cluster, id: member, .. } = *options;
        // A restore starts members at a port that nobody knows.
        if options.listen.port() != 0 {
            journal.log(self.host, format_args!("runs member {member}"));
            self.cluster.state(self.host, |state| state.member = Some(member));
            if let Err(message) = history.lock().add_member(self.host, cluster) {
                journal.violation(Invariant::OneCluster, message);
            }
            net.connect(self.host, Listener { cluster, member, addr: address(self.host), inbound });
        }
        let listening = Listening { net: net.clone(), host: self.host };
        spawn(async move {
            let _listening = listening;
            pending::<()>().await;
        })
    }

    /// Only the servers of a `Cluster` wait for this.
    async fn caller(&self) -> IpAddr {
        pending().await
    }

    fn authority(&self) -> Result<PeerAuthority, TlsError> {
        PeerAuthority::generate()
    }
}

impl Drop for Listening {
    fn drop(&mut self) {
        self.net.disconnect(self.host);
    }
}
