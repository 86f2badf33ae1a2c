//! Users and roles as raw rows, for export and import.

use super::records::{ROLE, RoleMessage, STATUS, StatusMessage, USER, UserMessage};
use crate::db::{Batch, Family, Step, View};
use crate::layout::{damaged, prefix_bounds};
use crate::{Error, LoadError};
use bytes::Bytes;
use prost::Message;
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

/// Reads all rows.
pub(crate) fn tables(view: &dyn View) -> Result<AuthTables, Error> {
    let status = match view.value(Family::Auth, STATUS)? {
        Some(bytes) => StatusMessage::decode(bytes)
            .map_err(|_| damaged("the authentication status", STATUS))?,
        None => StatusMessage::default(),
    };
    let StatusMessage { enabled, revision } = status;
    Ok(AuthTables { enabled, revision, users: named(view, USER)?, roles: named(view, ROLE)? })
}

fn named(view: &dyn View, tag: u8) -> Result<BTreeMap<Bytes, Bytes>, Error> {
    let (start, end) = prefix_bounds(vec![tag]);
    let mut found = BTreeMap::new();
    view.scan(Family::Auth, &start, end.as_deref(), &mut |key, value| {
        found.insert(Bytes::copy_from_slice(&key[1..]), Bytes::copy_from_slice(value));
        Ok(Step::Next)
    })?;
    Ok(found)
}

/// The database writes that replace all users and roles by these.
///
/// # Errors
/// Names the row that is invalid.
pub(crate) fn table_rows(tables: &AuthTables) -> Result<Batch, LoadError> {
    let invalid = |kind: &str, name: &[u8]| LoadError::Auth {
        reason: format!("invalid record of {kind} \"{}\"", name.escape_ascii()),
    };
    let mut batch = Batch::default();
    let AuthTables { enabled, revision, users, roles } = tables;
    let status = StatusMessage { enabled: *enabled, revision: *revision };
    batch.put(Family::Auth, STATUS, status.encode_to_vec());
    for (name, bytes) in users {
        let user = UserMessage::decode(bytes.clone()).ok().filter(|user| user.name == name);
        if user.is_none() || std::str::from_utf8(name).is_err() {
            return Err(invalid("user", name));
        }
        batch.put(Family::Auth, [&[USER], &name[..]].concat(), bytes.clone());
    }
    for (name, bytes) in roles {
        let role = RoleMessage::decode(bytes.clone()).ok().filter(|role| role.name == name);
        if role.is_none() || std::str::from_utf8(name).is_err() {
            return Err(invalid("role", name));
        }
        batch.put(Family::Auth, [&[ROLE], &name[..]].concat(), bytes.clone());
    }
    Ok(batch)
}
