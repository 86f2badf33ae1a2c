//! Decides what a caller may do in the current state.
//!
//! Invariants: a transaction is allowed or refused as a whole. Everything that either branch might
//! read or write, at any depth, including comparisons and previous values, is checked before any of
//! it runs. Attaching a key to a lease could lead to the deletion of the lease's other keys, so the
//! caller must be allowed to write those, too.

use crate::state::UserPermissions;
use crate::{AuthState, Caller};
use bytes::Bytes;
use quorate_store::{AuthError, KeyRange, Op, PutOp, Txn};
use quorate_types::LeaseId;

/// Looks up the keys attached to a lease; none if there is no such lease.
pub type KeysOfLease<'a, E> = dyn FnMut(LeaseId) -> Result<Vec<Bytes>, E> + 'a;

/// The rights of a caller that the current state knows.
enum Rights<'a> {
    /// A superuser: may do everything.
    All,
    /// Limited to the permissions of its roles.
    Some(&'a UserPermissions),
}

impl AuthState {
    /// Checks reading, watching or comparing a range.
    ///
    /// # Errors
    /// The caller is unknown, was authenticated before the last change of users or roles, or lacks
    /// the permission.
    pub fn check_read(&self, caller: &Caller, range: &KeyRange) -> Result<(), AuthError> {
        self.rights(caller)?.read(range)
    }

    /// Checks putting or deleting in a range.
    ///
    /// # Errors
    /// As [`AuthState::check_read`].
    pub fn check_write(&self, caller: &Caller, range: &KeyRange) -> Result<(), AuthError> {
        self.rights(caller)?.write(range)
    }

    /// Checks a watch that is already running: like [`AuthState::check_read`], but a caller
    /// authenticated before the last change is not refused for that; the user's current permissions
    /// decide.
    ///
    /// # Errors
    /// The user no longer exists, or has lost the permission.
    pub fn recheck_read(&self, caller: &Caller, range: &KeyRange) -> Result<(), AuthError> {
        let now = Caller::new(caller.user(), self.revision().max(caller.revision()));
        let now = if caller.is_anonymous() { caller } else { &now };
        self.check_read(now, range)
    }

    /// Checks a transaction, with both of its branches.
    ///
    /// # Errors
    /// The outer error: the keys of a lease could not be looked up. The inner one is the refusal.
    pub fn check_txn<E>(
        &self,
        caller: &Caller,
        txn: &Txn,
        keys_of: &mut KeysOfLease<'_, E>,
    ) -> Result<Result<(), AuthError>, E> {
        match self.rights(caller) {
            // An empty transaction needs no permission (etcd's rule).
            Err(_) if is_empty(txn) => Ok(Ok(())),
            Err(refusal) => Ok(Err(refusal)),
            Ok(Rights::All) => Ok(Ok(())),
            Ok(rights) => rights.txn(txn, keys_of),
        }
    }

    /// Checks an operation that only a superuser may do.
    ///
    /// # Errors
    /// The caller is unknown or does not have the role `root`.
    pub fn check_root(&self, caller: &Caller) -> Result<(), AuthError> {
        if !self.is_enabled() {
            return Ok(());
        }
        if caller.is_anonymous() {
            return Err(AuthError::UserEmpty);
        }
        let known = self.known(caller.user()).ok_or(AuthError::UserNotFound)?;
        if known.is_root() { Ok(()) } else { Err(AuthError::PermissionDenied) }
    }

    /// Checks an operation that every authenticated user may do.
    ///
    /// # Errors
    /// The caller is anonymous.
    pub fn check_named(&self, caller: &Caller) -> Result<(), AuthError> {
        if self.is_enabled() && caller.is_anonymous() {
            return Err(AuthError::UserEmpty);
        }
        Ok(())
    }

    /// Checks revoking or renewing a lease with these keys, or attaching a key to it.
    ///
    /// # Errors
    /// The caller may not write one of the keys.
    pub fn check_lease_writes(&self, caller: &Caller, keys: &[Bytes]) -> Result<(), AuthError> {
        if self.check_root(caller).is_ok() || keys.is_empty() {
            return Ok(());
        }
        self.rights(caller)?.write_all(keys)
    }

    /// Checks a query for leases that have these keys.
    ///
    /// # Errors
    /// The caller may not read one of the keys.
    pub fn check_lease_reads(&self, caller: &Caller, keys: &[Bytes]) -> Result<(), AuthError> {
        if self.check_root(caller).is_ok() {
            return Ok(());
        }
        self.check_named(caller)?;
        for key in keys {
            self.check_read(caller, &KeyRange::Key(key.clone()))?;
        }
        Ok(())
    }

    /// Checks reading a user: allowed for the user itself and for a superuser.
    ///
    /// # Errors
    /// The caller is neither.
    pub fn check_about_user(&self, caller: &Caller, name: &str) -> Result<(), AuthError> {
        // A caller without a name that asks for a user without a name learns that there is none
        // (etcd's rule).
        let own = caller.user() == name;
        self.check_root(caller).or_else(|refusal| if own { Ok(()) } else { Err(refusal) })
    }

    /// Checks reading a role: allowed for users that have the role and for a superuser.
    ///
    /// # Errors
    /// The caller is neither.
    pub fn check_about_role(&self, caller: &Caller, role: &str) -> Result<(), AuthError> {
        let own = self.known(caller.user()).is_some_and(|known| known.user.has(role));
        self.check_root(caller).or_else(|refusal| if own { Ok(()) } else { Err(refusal) })
    }

    fn rights(&self, caller: &Caller) -> Result<Rights<'_>, AuthError> {
        if !self.is_enabled() {
            return Ok(Rights::All);
        }
        if caller.revision() == 0 {
            return Err(AuthError::UserEmpty);
        }
        if caller.revision() < self.revision() {
            return Err(AuthError::OldRevision);
        }
        let known = self.known(caller.user()).ok_or(AuthError::PermissionDenied)?;
        Ok(if known.is_root() { Rights::All } else { Rights::Some(known) })
    }
}

fn is_empty(txn: &Txn) -> bool {
    txn.compares.is_empty()
        && txn.ops_of_both_branches().all(|op| matches!(op, Op::Txn(nested) if is_empty(nested)))
}

fn allowed(allowed: bool) -> Result<(), AuthError> {
    if allowed { Ok(()) } else { Err(AuthError::PermissionDenied) }
}

impl Rights<'_> {
    fn read(&self, range: &KeyRange) -> Result<(), AuthError> {
        match self {
            Self::All => Ok(()),
            Self::Some(known) => allowed(known.reads.contains(range)),
        }
    }

    fn write(&self, range: &KeyRange) -> Result<(), AuthError> {
        match self {
            Self::All => Ok(()),
            Self::Some(known) => allowed(known.writes.contains(range)),
        }
    }

    fn write_all(&self, keys: &[Bytes]) -> Result<(), AuthError> {
        keys.iter().try_for_each(|key| self.write(&KeyRange::Key(key.clone())))
    }

    fn txn<E>(
        &self,
        txn: &Txn,
        keys_of: &mut KeysOfLease<'_, E>,
    ) -> Result<Result<(), AuthError>, E> {
        for compare in &txn.compares {
            if let Err(refusal) = self.read(&compare.range) {
                return Ok(Err(refusal));
            }
        }
        for op in txn.ops_of_both_branches() {
            if let Err(refusal) = self.op(op, keys_of)? {
                return Ok(Err(refusal));
            }
        }
        Ok(Ok(()))
    }

    fn op<E>(&self, op: &Op, keys_of: &mut KeysOfLease<'_, E>) -> Result<Result<(), AuthError>, E> {
        Ok(match op {
            Op::Range(request) => self.read(&request.range),
            Op::Delete { range, prev_kv } => {
                self.write(range).and_then(|()| if *prev_kv { self.read(range) } else { Ok(()) })
            }
            Op::Put(put) => return self.put(put, keys_of),
            Op::Txn(nested) => return self.txn(nested, keys_of),
            // Only root may run operations that this version does not know.
            _ => Err(AuthError::PermissionDenied),
        })
    }

    fn put<E>(
        &self,
        put: &PutOp,
        keys_of: &mut KeysOfLease<'_, E>,
    ) -> Result<Result<(), AuthError>, E> {
        let key = KeyRange::Key(put.key.clone());
        if let Err(refusal) = self.write(&key) {
            return Ok(Err(refusal));
        }
        if put.lease != LeaseId::NONE
            && let Err(refusal) = self.write_all(&keys_of(put.lease)?)
        {
            return Ok(Err(refusal));
        }
        Ok(if put.prev_kv { self.read(&key) } else { Ok(()) })
    }
}
