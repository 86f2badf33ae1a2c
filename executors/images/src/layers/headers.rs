//! Reads what the crate `tar` does not: binary values in PAX headers, and archives that end unpadded.

use std::cell::RefCell;
use std::io::{self, Read};

const BLOCK: usize = 512;

/// Records what is read while `headers` is set, which is between the contents of two entries.
pub(super) struct Recorder<'a, R> {
    pub(super) inner: R,
    headers: &'a RefCell<Option<Vec<u8>>>,
    in_block: usize,
}

impl<'a, R> Recorder<'a, R> {
    pub(super) fn new(inner: R, headers: &'a RefCell<Option<Vec<u8>>>) -> Self {
        Self { inner, headers, in_block: 0 }
    }
}

impl<R: Read> Read for Recorder<'_, R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let mut length = self.inner.read(buffer)?;
        if let Some(headers) = &mut *self.headers.borrow_mut() {
            if length == 0 && headers.is_empty() {
                length = ((BLOCK - self.in_block) % BLOCK).min(buffer.len());
                buffer[..length].fill(0);
            }
            headers.extend(&buffer[..length]);
        } else if length == 0 && !buffer.is_empty() {
            return Err(io::Error::other("the archive ends within this file"));
        }
        self.in_block = (self.in_block + length) % BLOCK;
        Ok(length)
    }
}

/// The file capabilities in the recorded headers of an entry.
pub(super) fn capabilities(headers: &[u8]) -> Option<Vec<u8>> {
    // They follow the padding of the entry before.
    let mut archive = tar::Archive::new(&headers[headers.len() % BLOCK..]);
    let mut entries = archive.entries().ok()?.raw(true).map_while(Result::ok);
    let mut records = Vec::new();
    let mut pax = entries.find(|it| it.header().entry_type().is_pax_local_extensions())?;
    pax.read_to_end(&mut records).ok()?;
    let mut rest = &records[..];
    loop {
        let digits = rest.iter().position(|byte| *byte == b' ')?;
        let length = str::from_utf8(&rest[..digits]).ok()?.parse().ok()?;
        let record = rest.get(digits + 1..length)?.strip_suffix(b"\n")?;
        if let Some(value) = record.strip_prefix(b"SCHILY.xattr.security.capability=") {
            return Some(value.to_vec());
        }
        rest = &rest[length..];
    }
}
