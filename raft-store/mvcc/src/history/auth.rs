//! Export and import of users and roles.

use super::{History, Loader};
use crate::auth::{table_rows, tables};
use crate::{AuthTables, Error, LoadError};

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
