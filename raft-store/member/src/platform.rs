//! What a simulation puts in the place of a member's sockets and of RocksDB.

use crate::MemberOptions;
use async_trait::async_trait;
use quorate_mvcc::StateDb;
use quorate_raft::{Inbound, Transport};
use quorate_seams::Task;
use quorate_transport::{PeerAuthority, TlsError};
use std::fmt;
use std::net::IpAddr;
use std::path::Path;
use std::sync::Arc;

/// The parts of a machine that [`quorate_seams::Seams`] does not cover. Not a stable interface.
#[doc(hidden)]
#[async_trait]
pub trait Platform: Send + Sync + fmt::Debug {
    /// Sets sizes and limits that suit it.
    fn tune(&self, options: MemberOptions) -> MemberOptions;
    /// Opens the state in a directory.
    ///
    /// # Errors
    /// It cannot be read.
    fn state(&self, dir: &Path) -> Result<Arc<dyn StateDb>, quorate_mvcc::Error>;
    /// The way from a member to the others.
    fn transport(&self, options: &MemberOptions) -> Arc<dyn Transport>;
    /// Passes the calls of others to a member, until the task is stopped.
    fn serve(&self, options: &MemberOptions, inbound: Arc<dyn Inbound>) -> Task<()>;
    /// Waits until any member calls this machine.
    async fn caller(&self) -> IpAddr;
    /// Creates the peer authority of a new cluster.
    ///
    /// # Errors
    /// As [`PeerAuthority::generate`].
    fn authority(&self) -> Result<PeerAuthority, TlsError>;
}
