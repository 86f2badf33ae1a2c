//! Maps errors of servers and connections to errors of the store. Pure.
//!
//! Invariant: an error reports that a request had no effect only if that is certain: if the server
//! refused it before proposing anything, or no connection was made. "No leader" is not among these:
//! the leader may have been lost while the request was under way.

use etcd_client::Error as WireError;
use quorate_store::{AuthError, Certainty, Error, Unavailability};
use std::error::Error as _;
use tonic::{Code, ConnectError, Status};

/// An error; some kinds need details that the server's answer leaves out.
#[derive(Debug, PartialEq)]
pub(crate) enum Refusal {
    Compacted,
    FutureRevision,
    KeyNotFound,
    LeaseNotFound,
    LeaseExists,
    LeaseTtl,
    Other(Error),
}

impl From<Refusal> for Error {
    /// For requests to which none of the special refusals applies.
    fn from(refusal: Refusal) -> Self {
        match refusal {
            Refusal::Other(error) => error,
            other => {
                Self::Invalid { reason: format!("unexpected reply from the server: {other:?}") }
            }
        }
    }
}

/// The error of a failed call.
pub(crate) fn refusal(error: WireError) -> Refusal {
    match error {
        WireError::GRpcStatus(status) => of_status(&status),
        // The text of the crate `etcd-client` for a renewal that was answered without a TTL.
        WireError::LeaseKeepAliveError(text) if text.contains("not found") => {
            Refusal::LeaseNotFound
        }
        WireError::InvalidArgs(reason) => Refusal::Other(Error::Invalid { reason }),
        other => Refusal::Other(Error::unavailable_with(other.to_string(), Certainty::Unknown)),
    }
}

/// etcd's protocol tells errors of one code apart only by their texts, which its own clients compare too.
fn of_status(status: &Status) -> Refusal {
    let whole = status.message();
    let text = whole.strip_prefix("etcdserver: ").unwrap_or(whole);
    match text {
        "mvcc: required revision has been compacted" => return Refusal::Compacted,
        "mvcc: required revision is a future revision" => return Refusal::FutureRevision,
        "key not found" => return Refusal::KeyNotFound,
        "requested lease not found" => return Refusal::LeaseNotFound,
        "lease already exists" => return Refusal::LeaseExists,
        "too large lease TTL" => return Refusal::LeaseTtl,
        _ => {}
    }
    let auth = AuthError::ALL.into_iter().find(|refusal| refusal.to_string() == text);
    Refusal::Other(match (auth, text) {
        (Some(refusal), _) => Error::Auth(refusal),
        (None, "mvcc: database space exceeded") => Error::NoSpace,
        (None, "too many requests") => Unavailability::TooManyRequests.error(),
        (None, "corrupt cluster") => Unavailability::Corrupt.error(),
        (None, "server stopped") => Unavailability::Stopped.error_with(Certainty::Unknown),
        (None, text) if text.starts_with("request timed out") => Error::Timeout,
        _ => by_code(status),
    })
}

fn by_code(status: &Status) -> Error {
    let reason = status.message().to_owned();
    match status.code() {
        Code::InvalidArgument | Code::FailedPrecondition | Code::OutOfRange => {
            Error::Invalid { reason }
        }
        Code::DeadlineExceeded => Error::Timeout,
        _ if never_connected(status) => Error::decode_unavailable(reason, Certainty::DefinitelyNot),
        _ => Error::decode_unavailable(reason, Certainty::Unknown),
    }
}

fn never_connected(status: &Status) -> bool {
    let mut source = status.source();
    while let Some(error) = source {
        if error.downcast_ref::<ConnectError>().is_some() {
            return true;
        }
        source = error.source();
    }
    false
}

#[cfg(test)]
mod tests {
    use super::*;

    fn refused(code: Code, text: &str) -> Refusal {
        refusal(WireError::GRpcStatus(Status::new(code, text)))
    }

    #[test]
    fn a_lost_leader_leaves_the_outcome_open_and_a_refusal_does_not() {
        for (code, text, certainty) in [
            (Code::Unavailable, "etcdserver: no leader", Certainty::Unknown),
            (Code::Unavailable, "etcdserver: request timed out", Certainty::Unknown),
            (
                Code::Unavailable,
                "etcdserver: request timed out, possibly due to connection lost",
                Certainty::Unknown,
            ),
            (Code::Unavailable, "transport error", Certainty::Unknown),
            (Code::Cancelled, "", Certainty::Unknown),
            (Code::ResourceExhausted, "etcdserver: too many requests", Certainty::DefinitelyNot),
            (Code::InvalidArgument, "etcdserver: request is too large", Certainty::DefinitelyNot),
            (Code::PermissionDenied, "etcdserver: permission denied", Certainty::DefinitelyNot),
        ] {
            assert_eq!(Error::from(refused(code, text)).certainty(), certainty, "{text}");
        }
    }

    #[test]
    fn an_unavailable_server_has_the_kind_that_a_member_would_give() {
        for (text, kind, certainty) in [
            ("too many requests", Unavailability::TooManyRequests, Certainty::DefinitelyNot),
            ("corrupt cluster", Unavailability::Corrupt, Certainty::DefinitelyNot),
            ("server stopped", Unavailability::Stopped, Certainty::Unknown),
        ] {
            let error = Error::from(refused(Code::Unavailable, &format!("etcdserver: {text}")));
            assert_eq!((Unavailability::of(&error), error.certainty()), (Some(kind), certainty));
        }
    }

    #[test]
    fn errors_are_recognized_by_etcds_messages() {
        assert_eq!(
            refused(Code::NotFound, "etcdserver: requested lease not found"),
            Refusal::LeaseNotFound
        );
        let compacted = "etcdserver: mvcc: required revision has been compacted";
        assert_eq!(refused(Code::OutOfRange, compacted), Refusal::Compacted);
        let full = refused(Code::ResourceExhausted, "etcdserver: mvcc: database space exceeded");
        assert_eq!(full, Refusal::Other(Error::NoSpace));
        let token = refused(Code::Unauthenticated, "etcdserver: invalid auth token");
        assert_eq!(token, Refusal::Other(AuthError::InvalidToken.into()));
    }
}
