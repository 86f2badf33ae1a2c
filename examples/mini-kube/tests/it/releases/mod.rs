//! A cluster that an earlier release has left starts with all its objects and keys, runs its pods
//! again, and accepts changes.
//!
//! `record` has made the archives, and says with which programs. The keys in them are for these
//! tests only. Their CAs and tokens expire at the end of 2036; run `record` again by then.

mod dev;
mod recorded;
mod servers;
