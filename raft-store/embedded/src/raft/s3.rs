//! Files in S3: `rusty-s3` signs the requests, and `quorate-http` sends them.
//!
//! Invariants: no host but the configured endpoint is contacted; a signed URL is a credential, and appears in no error.

mod client;
mod credentials;
mod location;
mod options;
#[cfg(test)]
mod tests;

pub use credentials::S3Credentials;
pub use options::S3Options;
