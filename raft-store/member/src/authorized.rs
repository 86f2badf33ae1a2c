//! The store on behalf of a caller: the same contract, with every request checked against etcd's
//! users and roles.
//!
//! Network listeners serve from this. The member's own handle, which the embedding application
//! uses, skips these checks.
//!
//! Invariants: a write is authorized when it is applied, by the users and roles at its position in
//! the log. A read is authorized by what this member has applied, and rejected if users or roles
//! changed while it ran. A watch delivers nothing more once its caller has lost read permission.
//! While authentication is off, the check costs one atomic load.

use crate::member_store::MemberStore;
use crate::read_txn::consistency;
use crate::space::Writer;
use crate::store::unexpected;
use crate::version;
use crate::watch_set::{Reader, WatchSet};
use bytes::Bytes;
use futures::StreamExt;
use quorate_auth::{AuthChange, AuthState, Caller};
use quorate_macros::async_impl;
use quorate_mvcc::{Command, Mvcc, Reply};
use quorate_raft::Method;
use quorate_store::{
    AuthError, Consistency, Error, KeyRange, LeaseGranted, LeaseTimeToLive, RangeRequest,
    RangeResponse, Status, Store, Txn, TxnResponse, WatchRequest, WatchStream,
};
use quorate_types::{LeaseId, Revision};
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;

/// A member's store as one caller sees it; implements [`Store`].
#[derive(Clone, Debug)]
pub struct Authorized {
    core: MemberStore,
    caller: Caller,
}

impl MemberStore {
    /// The store on behalf of `caller`.
    #[must_use]
    pub fn on_behalf(&self, caller: Caller) -> Authorized {
        Authorized { core: self.clone(), caller }
    }
}

impl Authorized {
    /// The caller whose permissions apply.
    #[must_use]
    pub fn caller(&self) -> &Caller {
        &self.caller
    }

    /// The store's own handle, which checks no permissions: check them first.
    #[must_use]
    pub fn core(&self) -> &MemberStore {
        &self.core
    }

    /// Checks that the caller has the root role.
    ///
    /// # Errors
    /// [`AuthError`] while authentication is on and the caller lacks the role; the member has
    /// stopped.
    pub fn require_root(&self) -> Result<(), Error> {
        self.authorize(AuthState::check_root)
    }

    /// Checks that the caller is authenticated.
    ///
    /// # Errors
    /// As [`Authorized::require_root`].
    pub fn require_named(&self) -> Result<(), Error> {
        self.authorize(AuthState::check_named)
    }

    /// Checks that the caller may read a range.
    ///
    /// # Errors
    /// As [`Authorized::require_root`].
    pub fn require_readable(&self, range: &KeyRange) -> Result<(), Error> {
        self.authorize(|auth, caller| auth.check_read(caller, range))
    }

    /// Changes users and roles; returns the store's revision, which such a change does not
    /// increment.
    ///
    /// # Errors
    /// The change is refused or exceeds the request size limit, or as for [`Store::txn`].
    pub async fn change_auth(&self, change: AuthChange) -> Result<Revision, Error> {
        let (caller, change) = (self.caller.clone(), Box::new(Command::Auth(change)));
        let command = Command::OnBehalf { caller, command: change }.encode();
        let command = command.map_err(|error| Error::unavailable(error.to_string()))?;
        let command = version::check(command, || Ok(self.core.inner.state()?.version()))?;
        self.core.inner.check_bytes(command.len())?;
        match self.core.inner.consensus.propose_as(command, quorate_raft::Flow::SYSTEM).await? {
            Reply::Auth { revision, .. } => Ok(revision),
            other => Err(unexpected(&other)),
        }
    }

    /// The current users and roles, provided that `check` allows the caller to see them.
    ///
    /// # Errors
    /// The refusal of `check`, or no leader confirmed its leadership in time.
    pub async fn auth_about(
        &self,
        check: impl FnOnce(&AuthState, &Caller) -> Result<(), AuthError> + Send,
    ) -> Result<Arc<AuthState>, Error> {
        self.core.inner.consensus.read_barrier().await?;
        let auth = self.core.inner.state()?.auth();
        check(&auth, &self.caller)?;
        Ok(auth)
    }

    /// Remaining time of a lease. The attached keys are left out, so the caller needs no permission
    /// to read them.
    ///
    /// # Errors
    /// As [`Store::lease_time_to_live`].
    pub async fn lease_remaining(&self, id: LeaseId) -> Result<LeaseTimeToLive, Error> {
        self.require_named()?;
        self.core.lease_without_keys(id).await
    }

    /// Opens a watch in a client's set, under an id that no other watch in the set uses. A request
    /// that cannot be watched ends at once with an error.
    ///
    /// # Errors
    /// The caller may not read the range, the range is empty, or the member has stopped.
    pub fn watch_in(
        &self,
        set: &mut WatchSet,
        number: i64,
        request: WatchRequest,
    ) -> Result<(), Error> {
        request.range.check()?;
        let state = self.core.inner.state()?;
        let entered = self.enter(&state, |auth, caller| auth.check_read(caller, &request.range))?;
        let reader = Reader { caller: self.caller.clone(), range: request.range.clone(), entered };
        set.add_for(reader, number, request);
        Ok(())
    }

    /// Answers a read-only transaction.
    async fn read_txn(&self, txn: Txn, as_of: Consistency) -> Result<TxnResponse, Error> {
        if as_of == Consistency::Linearizable {
            self.core.inner.consensus.read_barrier().await?;
        }
        let state = self.core.inner.state()?;
        let entered = self.enter(&state, |auth, caller| {
            // A read-only transaction attaches no key to a lease.
            let no_keys = &mut |_| Ok::<_, Infallible>(Vec::new());
            let Ok(checked) = auth.check_txn(caller, &txn, no_keys);
            checked
        })?;
        let response = self.core.inner.read_txn(txn, Consistency::Serializable).await?;
        self.still(&state, entered)?;
        Ok(response)
    }

    async fn propose(&self, command: Command) -> Result<Reply, Error> {
        let (caller, command) = (self.caller.clone(), Box::new(command));
        // Encoded and dropped before the wait, so that the future does not hold the command.
        let proposed = self.core.inner.propose(&Command::OnBehalf { caller, command });
        proposed.await
    }

    fn authorize(
        &self,
        check: impl FnOnce(&AuthState, &Caller) -> Result<(), AuthError>,
    ) -> Result<(), Error> {
        let state = self.core.inner.state()?;
        if state.auth_gate() != 0 {
            check(&state.auth(), &self.caller)?;
        }
        Ok(())
    }

    /// Authorizes a reader by what this member has applied; returns the value that
    /// [`Authorized::still`] compares.
    fn enter(
        &self,
        state: &Mvcc,
        check: impl FnOnce(&AuthState, &Caller) -> Result<(), AuthError>,
    ) -> Result<u64, Error> {
        let gate = state.auth_gate();
        if gate != 0 {
            let auth = state.auth();
            check(&auth, &self.caller)?;
            return Ok(if auth.is_enabled() { auth.revision() } else { 0 });
        }
        Ok(gate)
    }

    /// Refuses a read if users or roles have changed while it ran, or since the caller was
    /// authenticated.
    fn still(&self, state: &Mvcc, entered: u64) -> Result<(), Error> {
        let now = state.auth_gate();
        if now == 0 && entered == 0 {
            return Ok(());
        }
        if now != 0 && self.caller.is_anonymous() {
            return Err(AuthError::UserEmpty.into());
        }
        if now != entered || now != self.caller.revision() {
            return Err(AuthError::OldRevision.into());
        }
        Ok(())
    }

    /// Checks that the caller may renew a lease.
    async fn check_renewal(&self, id: LeaseId) -> Result<(), Error> {
        self.require_named()?;
        self.core.inner.consensus.read_barrier().await?;
        if self.require_root().is_ok() {
            return Ok(());
        }
        let keys = self.core.inner.read_blocking(0, move |state| Ok(state.lease_keys(id)?)).await?;
        self.authorize(|auth, caller| auth.check_lease_writes(caller, &keys))
    }
}

#[async_impl]
impl Store for Authorized {
    async fn range(&self, mut request: RangeRequest) -> Result<RangeResponse, Error> {
        if request.consistency == Consistency::Linearizable {
            self.core.inner.consensus.read_barrier().await?;
            request.consistency = Consistency::Serializable;
        }
        let state = self.core.inner.state()?;
        let entered = self.enter(&state, |auth, caller| auth.check_read(caller, &request.range))?;
        let response = self.core.inner.read(request).await?;
        self.still(&state, entered)?;
        Ok(response)
    }

    async fn page(&self, mut request: RangeRequest) -> Result<RangeResponse, Error> {
        if request.consistency == Consistency::Linearizable {
            self.core.inner.consensus.read_barrier().await?;
            request.consistency = Consistency::Serializable;
        }
        let state = self.core.inner.state()?;
        let entered = self.enter(&state, |auth, caller| auth.check_read(caller, &request.range))?;
        let response = self.core.inner.page(request).await?;
        self.still(&state, entered)?;
        Ok(response)
    }

    async fn txn(&self, txn: Txn) -> Result<TxnResponse, Error> {
        self.core.inner.check(&txn)?;
        if let Some(as_of) = consistency(&txn) {
            return Box::pin(self.read_txn(txn, as_of)).await;
        }
        if txn.has_puts() {
            self.core.inner.check_space(Some(&txn), Writer::Anybody).await?;
        }
        match self.propose(Command::Txn(txn)).await? {
            Reply::Txn(response) => Ok(response),
            other => Err(unexpected(&other)),
        }
    }

    async fn compact(&self, mut revision: Revision) -> Result<(), Error> {
        let state = self.core.inner.state()?;
        let is_stuck = state.is_full() && state.revision() == revision;
        drop(state);
        if is_stuck {
            self.require_root()?;
            revision = Box::pin(self.core.inner.pass_deletions(revision)).await?;
        }
        match self.propose(Command::Compact { revision }).await? {
            Reply::Compacted { .. } => Ok(()),
            other => Err(unexpected(&other)),
        }
    }

    async fn watch(&self, request: WatchRequest) -> Result<WatchStream, Error> {
        request.range.check()?;
        let state = self.core.inner.state()?;
        let entered = self.enter(&state, |auth, caller| auth.check_read(caller, &request.range))?;
        let range = request.range.clone();
        let batches = state.watch(request);
        let permission = WatchPermission { state, caller: self.caller.clone(), range, entered };
        Ok(self.core.inner.watches.guard(permission.guard(batches)))
    }

    async fn lease_grant(&self, id: LeaseId, ttl: Duration) -> Result<LeaseGranted, Error> {
        let inner = &self.core.inner;
        self.require_named()?;
        let ttl_seconds = inner.lease_seconds(ttl)?;
        inner.check_space(None, Writer::Anybody).await?;
        let drawn = id == LeaseId::NONE;
        loop {
            let id = if drawn { inner.draw_lease_id() } else { id };
            match self.propose(Command::LeaseGrant { id, ttl_seconds }).await {
                Ok(Reply::LeaseGranted(granted)) => return Ok(granted),
                Ok(other) => return Err(unexpected(&other)),
                Err(Error::LeaseExists(_)) if drawn => {}
                Err(error) => return Err(error),
            }
        }
    }

    async fn lease_revoke(&self, id: LeaseId) -> Result<(), Error> {
        match self.propose(Command::LeaseRevoke { ids: vec![id] }).await? {
            Reply::LeaseRevoked { .. } => Ok(()),
            other => Err(unexpected(&other)),
        }
    }

    async fn lease_keep_alive(&self, id: LeaseId) -> Result<Duration, Error> {
        if self.core.auth_gate() != 0 {
            // Boxed, so that the future of most renewals stays small.
            Box::pin(self.check_renewal(id)).await?;
        }
        self.core.inner.ask_lease(Method::LeaseKeepAlive, id).await
    }

    async fn lease_time_to_live(&self, id: LeaseId) -> Result<LeaseTimeToLive, Error> {
        self.require_named()?;
        let found = self.core.lease_time_to_live(id).await?;
        self.authorize(|auth, caller| auth.check_lease_reads(caller, &found.keys))?;
        Ok(found)
    }

    async fn leases(&self) -> Result<Vec<LeaseId>, Error> {
        let found = self.core.leases().await?;
        let state = self.core.inner.state()?;
        if state.auth_gate() != 0 && self.require_root().is_err() {
            // Refuses a caller without a name before any key is read.
            self.authorize(|auth, caller| auth.check_lease_reads(caller, &[]))?;
            let ids = found.clone();
            let keys = self.core.inner.read_blocking(0, move |state| {
                let mut keys: Vec<Bytes> = Vec::new();
                for id in ids {
                    keys.extend(state.lease_keys(id)?);
                }
                Ok(keys)
            });
            let keys = keys.await?;
            self.authorize(|auth, caller| auth.check_lease_reads(caller, &keys))?;
        }
        Ok(found)
    }

    fn status(&self) -> Status {
        self.core.status()
    }

    fn status_watch(&self) -> watch::Receiver<Status> {
        self.core.status_watch()
    }
}

/// The read permission of a watch, which ends when its caller loses it.
struct WatchPermission {
    state: Arc<Mvcc>,
    caller: Caller,
    range: KeyRange,
    /// The auth revision at which the caller was last checked; 0 if authentication was off.
    entered: u64,
}

impl WatchPermission {
    fn guard(self, batches: WatchStream) -> WatchStream {
        let watch = (Some(self), batches);
        futures::stream::unfold(watch, async |(permission, mut batches)| {
            let mut permission = permission?;
            let batch = batches.next().await?;
            match permission.recheck() {
                Ok(()) => Some((batch, (Some(permission), batches))),
                Err(refusal) => Some((Err(refusal.into()), (None, batches))),
            }
        })
        .boxed()
    }

    /// Checks again only after users or roles have changed.
    fn recheck(&mut self) -> Result<(), AuthError> {
        let now = self.state.auth_gate();
        if now == self.entered {
            return Ok(());
        }
        self.state.auth().recheck_read(&self.caller, &self.range)?;
        self.entered = now;
        Ok(())
    }
}
