//! Export and import of users and roles.

use super::{History, LoadError, Loader};
use crate::Error;
use crate::auth::{table_rows, tables};
use bytes::Bytes;
use std::collections::BTreeMap;

/// Users and roles as etcd's messages (`authpb`), by name.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AuthTables {
    /// Whether authentication is enabled.
    pub enabled: bool,
    /// The auth revision, which counts changes of users and roles; 0 if there was none.
    pub revision: u64,
    /// `authpb.User`, by name.
    pub users: BTreeMap<Bytes, Bytes>,
    /// `authpb.Role`, by name.
    pub roles: BTreeMap<Bytes, Bytes>,
}

impl History<'_> {
    /// Exports users and roles.
    ///
    /// # Errors
    /// The database failed.
    pub fn auth(&self) -> Result<AuthTables, Error> {
        tables(self.view)
    }
}

impl Loader<'_> {
    /// Imports users and roles.
    ///
    /// # Errors
    /// [`LoadError::Auth`] if one of them is invalid; or the database failed.
    pub fn auth(&mut self, tables: &AuthTables) -> Result<(), LoadError> {
        let rows = table_rows(tables)?;
        Ok(self.state.db().write(&rows)?)
    }
}
