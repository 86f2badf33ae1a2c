//! [`Member`] passes these calls, and the whole [`Store`] contract, on to its [`MemberStore`].

use crate::authorized::Authorized;
use crate::custom::Executed;
use crate::integrity::Integrity;
use crate::member::Member;
use crate::member_store::MemberStore;
use crate::metrics::Metrics;
use bytes::Bytes;
use futures::future::BoxFuture;
use quorate_auth::Caller;
use quorate_mvcc::{Alarm, Operations};
use quorate_raft::{ClusterMember, MembershipError};
use quorate_store::join::{JoinRequest, JoinResponse};
use quorate_store::{Error, Store};
use quorate_types::MemberId;

impl Member {
    /// The store without sockets and data directory: membership, integrity checks and consensus.
    #[must_use]
    pub fn core(&self) -> &MemberStore {
        &self.inner.core
    }

    /// As [`MemberStore::members`].
    #[must_use]
    pub fn members(&self) -> Vec<ClusterMember> {
        self.core().members()
    }

    /// As [`MemberStore::add_learner`].
    ///
    /// # Errors
    /// The id or the address belongs to another member, or no leader could be reached.
    pub async fn add_learner(
        &self,
        id: MemberId,
        addr: impl Into<String> + Send,
    ) -> Result<Vec<ClusterMember>, MembershipError> {
        self.core().add_learner(id, addr).await
    }

    /// As [`MemberStore::promote`].
    ///
    /// # Errors
    /// The learner lags, or too few voters would be reachable.
    pub async fn promote(&self, id: MemberId) -> Result<Vec<ClusterMember>, MembershipError> {
        self.core().promote(id).await
    }

    /// As [`MemberStore::remove`].
    ///
    /// # Errors
    /// It is the last voter, or too few of the remaining voters are reachable.
    pub async fn remove(&self, id: MemberId) -> Result<Vec<ClusterMember>, MembershipError> {
        self.core().remove(id).await
    }

    /// As [`MemberStore::relocate`].
    ///
    /// # Errors
    /// There is no such member, or the address belongs to another one.
    pub async fn relocate(
        &self,
        id: MemberId,
        addr: impl Into<String> + Send,
    ) -> Result<Vec<ClusterMember>, MembershipError> {
        self.core().relocate(id, addr).await
    }

    /// As [`MemberStore::verify`].
    ///
    /// # Errors
    /// No leader confirmed its leadership, or this member cannot read its own state.
    pub async fn verify(&self) -> Result<Integrity, Error> {
        self.core().verify().await
    }

    /// As [`MemberStore::alarms`].
    ///
    /// # Errors
    /// No leader confirmed its leadership in time, or the member has stopped.
    pub async fn alarms(&self) -> Result<Vec<Alarm>, Error> {
        self.core().alarms().await
    }

    /// As [`MemberStore::raise`].
    ///
    /// # Errors
    /// As for [`Store::txn`].
    pub async fn raise(&self, alarm: Alarm) -> Result<Vec<Alarm>, Error> {
        self.core().raise(alarm).await
    }

    /// As [`MemberStore::disarm`].
    ///
    /// # Errors
    /// As for [`Store::txn`].
    pub async fn disarm(&self, alarm: Alarm) -> Result<Vec<Alarm>, Error> {
        self.core().disarm(alarm).await
    }

    /// As [`MemberStore::size`].
    ///
    /// # Errors
    /// The member has stopped, or its database failed.
    pub async fn size(&self) -> Result<u64, Error> {
        self.core().size().await
    }

    /// As [`MemberStore::raised_alarms`].
    #[must_use]
    pub fn raised_alarms(&self) -> Vec<Alarm> {
        self.core().raised_alarms()
    }

    /// As [`MemberStore::is_full`].
    #[must_use]
    pub fn is_full(&self) -> bool {
        self.core().is_full()
    }

    /// As [`MemberStore::quota_bytes`].
    #[must_use]
    pub fn quota_bytes(&self) -> u64 {
        self.core().quota_bytes()
    }

    /// As [`MemberStore::operations`].
    #[must_use]
    pub fn operations(&self) -> Operations {
        self.core().operations()
    }

    /// As [`MemberStore::metrics`].
    ///
    /// # Errors
    /// The member has stopped, or its database failed.
    pub async fn metrics(&self) -> Result<Metrics, Error> {
        self.core().metrics().await
    }

    /// As [`MemberStore::defragment`].
    ///
    /// # Errors
    /// The member has stopped, or its database failed.
    pub async fn defragment(&self) -> Result<(), Error> {
        self.core().defragment().await
    }

    /// As [`MemberStore::execute`].
    ///
    /// # Errors
    /// The machine refuses, or as for [`Store::txn`].
    pub async fn execute(
        &self,
        machine: &str,
        command: impl Into<Bytes> + Send,
    ) -> Result<Executed, Error> {
        self.core().execute(machine, command).await
    }

    /// As [`MemberStore::on_behalf`].
    #[must_use]
    pub fn on_behalf(&self, caller: Caller) -> Authorized {
        self.core().on_behalf(caller)
    }
}

impl quorate_store::wrapper::StoreWrapper for Member {
    fn inner(&self) -> &dyn Store {
        &self.inner.core
    }

    fn read_join<'s: 'f, 'f>(
        &'s self,
        request: JoinRequest,
    ) -> BoxFuture<'f, Result<JoinResponse, Error>> {
        Store::read_join(&self.inner.core, request)
    }
}
