//! Errors of the reader and the writer; each names the page and the field concerned.

use std::io;

/// Why a file cannot be read.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// The operating system refused a read.
    #[error("cannot read {bytes} bytes at offset {offset}: {source}")]
    Read {
        /// Where in the file.
        offset: u64,
        /// How many bytes.
        bytes: u64,
        /// The operating system's error.
        source: io::Error,
    },
    /// The file has no valid meta page.
    #[error(
        "not a bbolt file, or both its meta pages are damaged: meta page {page}, field `{field}`: {reason}"
    )]
    NotBolt {
        /// 0 or 1.
        page: u64,
        /// The field of the meta page.
        field: &'static str,
        /// What is wrong with it.
        reason: String,
    },
    /// The file is shorter than its meta page records.
    #[error("file is truncated: it has {bytes} bytes, but its meta page expects {expected}")]
    Truncated {
        /// Its length in bytes.
        bytes: u64,
        /// The expected length in bytes.
        expected: u64,
    },
    /// A page is not valid.
    #[error("page {page} is damaged, field `{field}`: {reason}")]
    Damaged {
        /// The page's number; for a bucket stored inside another, that of the page with its value.
        page: u64,
        /// The field.
        field: &'static str,
        /// What is wrong with it.
        reason: String,
    },
    /// A page is longer than the limit of the reader.
    #[error("page {page} has {bytes} bytes, more than the limit of {limit}")]
    TooLarge {
        /// The page's number.
        page: u64,
        /// Its length in bytes.
        bytes: u64,
        /// The limit in bytes.
        limit: u64,
    },
}

impl Error {
    pub(crate) fn damaged(page: u64, field: &'static str, reason: impl Into<String>) -> Self {
        Self::Damaged { page, field, reason: reason.into() }
    }
}

/// Why a file cannot be written.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum WriteError {
    /// The output refused bytes.
    #[error("cannot write the file: {0}")]
    Output(#[from] io::Error),
    /// A name or key is not above the one before it, or is empty.
    #[error(
        "key {key:02x?} after {before:02x?} is out of order: pass non-empty keys in ascending \
         order, without duplicates"
    )]
    Order {
        /// The key.
        key: Vec<u8>,
        /// The key before it; empty at the beginning.
        before: Vec<u8>,
    },
    /// A pair came before any bucket.
    #[error("key {key:02x?} is outside of any bucket: begin a bucket first")]
    NoBucket {
        /// The key.
        key: Vec<u8>,
    },
    /// A key or value is longer than bbolt accepts.
    #[error("{what} of {bytes} bytes exceeds bbolt's limit of {limit}")]
    TooLong {
        /// A key or a value.
        what: &'static str,
        /// Its length in bytes.
        bytes: usize,
        /// The limit in bytes.
        limit: usize,
    },
    /// What was written differs from what was measured.
    #[error(
        "{pages} pages were written instead of {measured}: the input changed between the two passes"
    )]
    Changed {
        /// Pages written.
        pages: u64,
        /// Pages measured.
        measured: u64,
    },
    /// The page size is not one that bbolt supports.
    #[error("invalid page size {bytes}: choose a power of two from 512 to 65536")]
    PageSize {
        /// The size in bytes.
        bytes: u32,
    },
}
