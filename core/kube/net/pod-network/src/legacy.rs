//! The forms of earlier releases.

use crate::{Error, NextHop, PodNetwork, Subnet};
use std::collections::BTreeMap;

/// The former name of [`NextHop`].
#[deprecated(note = "renamed to `NextHop`")]
pub type Way = NextHop;

impl PodNetwork {
    /// The former name of [`Self::egress_error`].
    #[deprecated(note = "renamed to `egress_error`")]
    #[must_use]
    pub fn shortcoming(&self) -> Option<&str> {
        self.egress_error()
    }

    /// The former name of [`Self::set_routes`].
    ///
    /// # Errors
    /// The same.
    #[deprecated(note = "renamed to `set_routes`")]
    pub fn reach_by(&self, others: &BTreeMap<Subnet, NextHop>) -> Result<(), Error> {
        self.set_routes(others)
    }
}
