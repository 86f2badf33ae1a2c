//! The reasons for [`Error::Unavailable`] that callers tell apart.
//!
//! On the wire and in stored outcomes, the kind is the start of the error's `reason`. Other processes parse these
//! texts, and checksums guard them, so they must not change.

use crate::{Certainty, Error};
use std::fmt::Display;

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

    /// The text that the error's `reason` begins with.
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
        self.error_with(Certainty::DefinitelyNot)
    }

    /// The error of a request, with what is known about the request's fate.
    #[must_use]
    pub fn error_with(self, certainty: Certainty) -> Error {
        Error::Unavailable { kind: Some(self), reason: self.reason().to_owned(), certainty }
    }

    /// As [`Unavailability::error`], with a cause or advice after the kind's own text.
    pub fn because(self, detail: impl Display) -> Error {
        let reason = format!("{}: {detail}", self.reason());
        Error::Unavailable { kind: Some(self), reason, certainty: Certainty::DefinitelyNot }
    }

    /// The kind of an error; `None` for other reasons, such as a lost leader, and for other errors.
    #[must_use]
    pub fn of(error: &Error) -> Option<Self> {
        match error {
            Error::Unavailable { kind, .. } => *kind,
            _ => None,
        }
    }

    /// The kind whose text an encoded reason begins with.
    pub(crate) fn decode(reason: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|kind| reason.starts_with(kind.reason()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn decoded(error: &Error) -> Error {
        let Error::Unavailable { reason, certainty, .. } = error else { panic!("{error}") };
        Error::decode_unavailable(reason, *certainty)
    }

    #[test]
    fn a_kind_survives_the_wire_and_is_not_found_within_other_reasons() {
        for kind in Unavailability::ALL {
            let explained = kind.because("start the others");
            for error in [kind.error(), kind.error_with(Certainty::Unknown), explained] {
                assert_eq!(Unavailability::of(&error), Some(kind));
                assert_eq!(decoded(&error), error);
            }
            let quoted = Error::unavailable(format!("no machine {:?}", kind.reason()));
            assert_eq!(Unavailability::of(&decoded(&quoted)), None);
        }
    }
}
