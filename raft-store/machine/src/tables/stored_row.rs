//! A row in its stored form, which is decoded once for all indexes of its table.

use std::any::Any;
use std::cell::OnceCell;

pub(crate) struct StoredRow<'r> {
    bytes: &'r [u8],
    decoded: OnceCell<Box<dyn Any>>,
}

impl<'r> StoredRow<'r> {
    pub(crate) fn new(bytes: &'r [u8]) -> Self {
        Self { bytes, decoded: OnceCell::new() }
    }

    /// Calls `read` with the decoded row. Only the type that was asked for first is kept.
    pub(crate) fn with<V: 'static, T, E>(
        &self,
        decode: impl FnOnce(&[u8]) -> Result<V, E>,
        read: impl FnOnce(&V) -> T,
    ) -> Result<T, E> {
        if let Some(row) = self.decoded.get().and_then(|row| row.downcast_ref()) {
            return Ok(read(row));
        }
        let row = decode(self.bytes)?;
        let result = read(&row);
        self.decoded.get_or_init(|| Box::new(row));
        Ok(result)
    }
}
