//! The limits that apply everywhere, each with its source.

/// Largest store request in bytes (etcd's `--max-request-bytes` default, 1.5 MiB).
pub const MAX_REQUEST_BYTES: usize = 1_572_864;
/// Most operations in one branch or compare list of a transaction.
///
/// etcd's `--max-txn-ops` default is 128; control-plane batches (binds of many pods) are larger,
/// so the in-process limit is higher and the etcd service applies etcd's own.
pub const MAX_TXN_OPS: usize = 4096;
/// Deepest nesting of transactions, the outermost included. The limit is Quorate's own: etcd bounds the depth
/// only through its limit on operations, but every member must be able to decode what has been committed.
pub const MAX_TXN_DEPTH: usize = 32;
/// How many outcomes of identified transactions are remembered; the oldest are forgotten first. The
/// number must be the same on every member, because these outcomes are part of the replicated
/// state.
pub const REQUEST_WINDOW: u64 = 65_536;
/// Largest outcome in bytes that is remembered whole. Of a larger one only the revision is kept.
pub const MAX_REMEMBERED_OUTCOME: usize = 4096;
/// Bytes of keys and values after which a store ends a page of a limited read, however few keys it
/// has: clients that read page by page want to hold little in memory.
pub const PAGE_BYTES: usize = 512 * 1024;
/// Default storage quota of a member in bytes. Beyond it the member refuses writes that make its
/// state grow (etcd's `--quota-backend-bytes` default).
pub const DEFAULT_QUOTA_BYTES: u64 = 2 * 1024 * 1024 * 1024;
/// Longest lease in seconds (etcd's limit).
pub const MAX_LEASE_TTL_SECONDS: i64 = 9_000_000_000;
/// Largest manifest file in bytes that `apply` reads: 3 MiB, the API server's request limit.
pub const MAX_MANIFEST_BYTES: usize = 3 * 1024 * 1024;
/// Largest object in bytes once encoded (the store's request limit less room for the transaction).
pub const MAX_OBJECT_BYTES: usize = MAX_REQUEST_BYTES - 64 * 1024;
