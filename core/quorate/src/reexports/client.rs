//! The client of the HTTP API that nodes use, and the [`JoinToken`] with which they join.

#[doc(inline)]
pub use quorate_api_client::{
    Call, CertificateFault, Channel, Client, ClientIdentity, ClientOptions, Download, Fingerprint,
    JoinToken, JoinTokenError, OptionsError, Route, Selection, Trust, Unanswered, Watch,
    WatchEvent, join_from_env,
};
