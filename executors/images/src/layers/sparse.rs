//! Writes the content of an entry, with its holes if it is in one of GNU tar's four sparse formats.

use super::headers::{BLOCK, Headers, decimal, invalid};
use super::space::{BLOCK_BYTES, Space};
use std::fs::File;
use std::io::{self, Read, Seek, SeekFrom};
use tar::{GnuExtSparseHeader, GnuHeader, GnuSparseHeader};

/// A map is held in memory. It has an offset and a length for each part of the file that is no hole.
const MAX_MAP_NUMBERS: usize = 1 << 20;

/// `content` ends with the entry.
pub(super) fn write_content(
    headers: &Headers,
    content: &mut io::Take<impl Read>,
    mut file: File,
    space: &mut Space<'_>,
) -> io::Result<()> {
    let Some((size, map)) = read_map(headers, content)? else {
        return io::copy(content, &mut file).map(drop);
    };
    let mut end = 0;
    for part in map.chunks(2) {
        let &[offset, length] = part else { return Err(invalid("sparse map")) };
        if offset < end || offset.saturating_add(length) > size || length > content.limit() {
            return Err(invalid("sparse map"));
        }
        end = offset.saturating_add(length);
        space.take(BLOCK_BYTES.saturating_sub(length))?;
        file.seek(SeekFrom::Start(offset))?;
        io::copy(&mut content.by_ref().take(length), &mut file)?;
    }
    file.set_len(size)
}

/// The real size and the map of a sparse file.
fn read_map(
    headers: &Headers,
    content: &mut io::Take<impl Read>,
) -> io::Result<Option<(u64, Vec<u64>)>> {
    if headers.main.entry_type().is_gnu_sparse() {
        let header = headers.main.as_gnu().ok_or_else(|| invalid("sparse map"))?;
        return Ok(Some((header.real_size()?, map_in_headers(header, content.get_mut())?)));
    }
    let size = headers.record("GNU.sparse.size").or(headers.record("GNU.sparse.realsize"));
    let Some(size) = size else { return Ok(None) };
    let map = match (headers.record("GNU.sparse.major"), headers.record("GNU.sparse.map")) {
        (Some(b"1"), _) => map_in_content(content),
        (None | Some(b"0"), Some(list)) => list.split(|byte| *byte == b',').map(decimal).collect(),
        (None | Some(b"0"), None) => {
            let is_part = |key: &[u8]| key == b"GNU.sparse.offset" || key == b"GNU.sparse.numbytes";
            headers.records.iter().filter(|it| is_part(&it.0)).map(|it| decimal(&it.1)).collect()
        }
        _ => Err(invalid("version of the sparse format")),
    };
    Ok(Some((decimal(size)?, map?)))
}

/// The format before PAX. Its further headers do not count as content.
fn map_in_headers(header: &GnuHeader, stream: &mut impl Read) -> io::Result<Vec<u64>> {
    let mut map = Vec::new();
    let mut add = |parts: &[GnuSparseHeader]| {
        parts.iter().take_while(|it| !it.is_empty()).try_for_each(|part| {
            push(&mut map, part.offset()?)?;
            push(&mut map, part.length()?)
        })
    };
    add(&header.sparse)?;
    let (mut next, mut has_more) = (GnuExtSparseHeader::new(), header.is_extended());
    while has_more {
        stream.read_exact(next.as_mut_bytes())?;
        add(next.sparse())?;
        has_more = next.is_extended();
    }
    Ok(map)
}

/// Format 1.0: whole blocks with a line for the number of parts, and one for each number of the map.
fn map_in_content(content: &mut impl Read) -> io::Result<Vec<u64>> {
    let (mut numbers, mut line, mut block) = (Vec::new(), Vec::new(), [0; 512]);
    while (line.len() as u64) < BLOCK {
        content.read_exact(&mut block)?;
        for byte in block {
            if byte != b'\n' {
                line.push(byte);
                continue;
            }
            push(&mut numbers, decimal(&line)?)?;
            line.clear();
            if numbers.len() as u64 > numbers[0].saturating_mul(2) {
                return Ok(numbers.split_off(1));
            }
        }
    }
    Err(invalid("sparse map"))
}

fn push(map: &mut Vec<u64>, number: u64) -> io::Result<()> {
    if map.len() == MAX_MAP_NUMBERS {
        return Err(io::Error::other("its sparse map is too long"));
    }
    map.push(number);
    Ok(())
}
