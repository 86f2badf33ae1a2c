//! The reasons for [`Error::Unavailable`] that callers tell apart.
//!
//! That variant is released, and applications retry on it, so it can neither gain a field nor be split. The kind is
//! therefore encoded as the start of its `reason`, here and nowhere else. It passes through members of earlier releases
//! in that form, and is part of the outcomes that checksums guard, so these texts must not change.

use crate::Error;

/// A particular reason for [`Error::Unavailable`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Unavailability {
    /// The leader's queue of proposals is full.
    TooManyRequests,
    /// The alarm `CORRUPT` is raised, so nothing can be changed.
    Corrupt,
    /// The member has stopped, or is stopping.
    Stopped,
    /// The caller's own instance has been shut down, so only another one can take the request.
    ShutDown,
}

impl Unavailability {
    const ALL: [Self; 4] = [Self::TooManyRequests, Self::Corrupt, Self::Stopped, Self::ShutDown];

    /// The `reason` of the error.
    #[must_use]
    pub const fn reason(self) -> &'static str {
        match self {
            Self::TooManyRequests => "too many requests",
            Self::Corrupt => {
                "corrupt cluster: replace the member that the alarm CORRUPT names, and disarm it"
            }
            Self::Stopped => "the member has stopped",
            Self::ShutDown => "this instance has been shut down: send the request to another one",
        }
    }

    /// The error of a request that certainly had no effect.
    #[must_use]
    pub fn error(self) -> Error {
        Error::unavailable(self.reason())
    }

    /// The kind of an error; `None` for other reasons, such as a lost leader, and for other errors.
    #[must_use]
    pub fn of(error: &Error) -> Option<Self> {
        let Error::Unavailable { reason, .. } = error else { return None };
        Self::ALL.into_iter().find(|kind| reason.starts_with(kind.reason()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_kind_survives_added_advice_and_is_not_found_within_other_reasons() {
        for kind in Unavailability::ALL {
            let reason = kind.reason();
            assert_eq!(Unavailability::of(&kind.error()), Some(kind));
            let explained = Error::unavailable(format!("{reason}: start the others"));
            assert_eq!(Unavailability::of(&explained), Some(kind));
            let quoted = Error::unavailable(format!("no machine {reason:?}"));
            assert_eq!(Unavailability::of(&quoted), None);
        }
    }
}
