//! The type [`RequestId`].

use quorate_types::Revision;
use serde::{Deserialize, Serialize};

/// The id of a command for [`crate::Client::execute_once`], from [`crate::Client::request_id`] or
/// [`crate::Client::idempotency_key`]. Store it or pass it on if another process may have to retry.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
pub struct RequestId {
    pub(crate) random: u128,
    /// A revision of the store before the first attempt.
    pub(crate) created: Revision,
    /// Whether it stands for an idempotency key. The text marks that by a plus sign, which release 0.5 reads as a part of
    /// the revision.
    pub(crate) is_key: bool,
}

impl From<RequestId> for String {
    fn from(id: RequestId) -> Self {
        format!("{:032x}-{}{}", id.random, if id.is_key { "+" } else { "" }, id.created.0)
    }
}

impl TryFrom<String> for RequestId {
    type Error = std::num::ParseIntError;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        let (random, created) = text.split_once('-').unwrap_or_default();
        let is_key = created.starts_with('+');
        Ok(Self {
            random: u128::from_str_radix(random, 16)?,
            created: Revision(created.parse()?),
            is_key,
        })
    }
}
