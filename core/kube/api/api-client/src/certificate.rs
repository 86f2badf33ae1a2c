//! Why a client refuses the certificate of a server.

use rustls::CertificateError;
use std::io;

/// Why the certificate of a server was refused: see [`Channel::certificate_fault`](crate::Channel::certificate_fault).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum CertificateFault {
    /// It is neither trusted itself, nor signed by a trusted authority.
    UnknownIssuer,
    /// It has expired or is not valid yet, by the clock of this machine.
    OutOfDate,
    /// It is not valid for the name or address by which the server was called.
    WrongName,
    /// Another reason, such as a wrong signature.
    Other,
}

impl CertificateFault {
    /// The fault that has made a connection fail; `None` if it has failed for another reason.
    pub(crate) fn of(error: &io::Error) -> Option<Self> {
        Some(match certificate_error(error)? {
            CertificateError::UnknownIssuer => Self::UnknownIssuer,
            CertificateError::Expired
            | CertificateError::ExpiredContext { .. }
            | CertificateError::NotValidYet
            | CertificateError::NotValidYetContext { .. } => Self::OutOfDate,
            CertificateError::NotValidForName | CertificateError::NotValidForNameContext { .. } => {
                Self::WrongName
            }
            _ => Self::Other,
        })
    }
}

/// Looks into the error of a handshake, and into errors that have such a one as their source.
fn certificate_error(error: &io::Error) -> Option<&CertificateError> {
    let inner = error.get_ref()?;
    if let Some(rustls::Error::InvalidCertificate(refused)) = inner.downcast_ref::<rustls::Error>()
    {
        return Some(refused);
    }
    certificate_error(inner.source()?.downcast_ref::<io::Error>()?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_fault_is_known_by_the_type_of_the_error_and_not_by_its_text() {
        let refused = |error: CertificateError| io::Error::other(rustls::Error::from(error));
        for (error, fault) in [
            (CertificateError::UnknownIssuer, CertificateFault::UnknownIssuer),
            (CertificateError::Expired, CertificateFault::OutOfDate),
            (CertificateError::NotValidYet, CertificateFault::OutOfDate),
            (CertificateError::NotValidForName, CertificateFault::WrongName),
            (CertificateError::BadSignature, CertificateFault::Other),
        ] {
            let error = refused(error);
            assert_eq!(CertificateFault::of(&error), Some(fault));
            assert_eq!(CertificateFault::of(&io::Error::other(error.to_string())), None);
        }
    }
}
