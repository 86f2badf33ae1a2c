//! HPACK-encoded request headers: each field is sent in full once, and then by its index.

use super::calls::Method;

/// The first index of the dynamic table.
const FIRST_DYNAMIC_INDEX: usize = 62;

/// The fields that vary. `:method: POST` and `:scheme: http` are in the static table.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Field {
    Authority,
    Path(Method),
    ContentType,
    Te,
    UserAgent,
}

/// The dynamic table of a connection, oldest field first.
///
/// The fields are few and short, so they fit into the default table size (4096 bytes) and are never
/// evicted.
#[derive(Debug)]
pub(crate) struct Headers {
    authority: String,
    introduced: Vec<Field>,
}

impl Headers {
    pub(crate) fn new(authority: String) -> Self {
        Self { authority, introduced: Vec::new() }
    }

    /// Appends the header block of a call.
    pub(crate) fn append(&mut self, method: Method, out: &mut Vec<u8>) {
        out.extend_from_slice(&[0x83, 0x86]);
        for field in
            [Field::Authority, Field::Path(method), Field::ContentType, Field::Te, Field::UserAgent]
        {
            self.append_field(field, out);
        }
    }

    fn append_field(&mut self, field: Field, out: &mut Vec<u8>) {
        if let Some(at) = self.introduced.iter().position(|known| *known == field) {
            // The newest field has the lowest index.
            let number = FIRST_DYNAMIC_INDEX + self.introduced.len() - 1 - at;
            out.push(0x80 | u8::try_from(number).unwrap_or(0x7e));
            return;
        }
        self.introduced.push(field);
        // A literal with incremental indexing. Its name is an index if the static table contains
        // it.
        match field {
            Field::Authority => out.push(0x41),
            Field::Path(_) => out.push(0x44),
            Field::ContentType => out.push(0x40 | 31),
            Field::UserAgent => out.push(0x40 | 58),
            Field::Te => out.extend_from_slice(b"\x40\x02te"),
        }
        let value = match field {
            Field::Authority => self.authority.as_bytes(),
            Field::Path(method) => method.path().as_bytes(),
            Field::ContentType => b"application/grpc",
            Field::Te => b"trailers",
            Field::UserAgent => b"quorate-bench",
        };
        // The length fits into one byte, because it is below 127.
        out.push(u8::try_from(value.len()).unwrap_or(126));
        out.extend_from_slice(value);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn repeated_headers_use_the_hpack_dynamic_table() {
        let mut headers = Headers::new("127.0.0.1:2379".to_owned());
        let mut first = Vec::new();
        headers.append(Method::Put, &mut first);
        assert!(first.windows(20).any(|bytes| bytes == b"/etcdserverpb.KV/Put"));
        let mut second = Vec::new();
        headers.append(Method::Put, &mut second);
        assert_eq!(second, [0x83, 0x86, 0xc2, 0xc1, 0xc0, 0xbf, 0xbe]);
        let mut third = Vec::new();
        headers.append(Method::Range, &mut third);
        // A new path gets the lowest index, and all others move up by one.
        assert_eq!(third[..4], [0x83, 0x86, 0xc2, 0x44]);
        assert_eq!(third[third.len() - 3..], [0xc1, 0xc0, 0xbf]);
    }
}
