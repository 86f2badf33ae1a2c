//! Records with checksums: the small files in which agents and executors keep their state.
//!
//! A record is one line of JSON. Its first field is the CRC-32C of everything after that field's
//! value, including the final newline:
//!
//! ```text
//! {"crc32c":"…","started_ms":5}
//! ```
//!
//! A stored record may have neither the checksum nor the newline, because early releases wrote none.
//! Such a record is read without a check. Only a file that has *neither* mark counts as such a record, so
//! no flipped bit and no truncation can turn the check off.
//!
//! ```
//! use quorate_executor::{ExitRecord, record};
//!
//! let exit = ExitRecord::exited(3, 5, 6);
//! let mut bytes = record::encode(&exit)?;
//! assert_eq!(record::decode::<ExitRecord>(&bytes)?, exit);
//! bytes[30] ^= 1;
//! assert!(record::decode::<ExitRecord>(&bytes).is_err());
//! # Ok::<_, std::io::Error>(())
//! ```

use quorate_seams::OsDisk;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use std::fs::{self, File};
use std::io::{self, ErrorKind, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

/// The start of a record, up to its checksum.
const CHECKSUM_PREFIX: &[u8] = br#"{"crc32c":""#;

/// The fields of a record whose content is not a JSON object.
#[derive(Serialize, Deserialize)]
struct Wrapped<T> {
    value: T,
}

/// Encodes a value as a record.
///
/// # Errors
/// The value cannot be represented as JSON.
pub fn encode<T: Serialize>(value: &T) -> io::Result<Vec<u8>> {
    let mut json = serde_json::to_vec(value)?;
    if !json.starts_with(b"{") {
        json = serde_json::to_vec(&Wrapped { value })?;
    }
    let comma: &[u8] = if json == b"{}" { b"" } else { b"," };
    let rest = [comma, &json[1..], b"\n"].concat();
    Ok([CHECKSUM_PREFIX, checksum(&rest).as_bytes(), &rest].concat())
}

/// Decodes a record, with or without a checksum.
///
/// # Errors
/// [`ErrorKind::InvalidData`] if the record is damaged or is not a `T`.
pub fn decode<T: DeserializeOwned>(bytes: &[u8]) -> io::Result<T> {
    let invalid = |error: serde_json::Error| io::Error::new(ErrorKind::InvalidData, error);
    if !bytes.starts_with(CHECKSUM_PREFIX) && !bytes.ends_with(b"\n") {
        return serde_json::from_slice(bytes).map_err(invalid);
    }
    let rest = verified(bytes)
        .ok_or_else(|| io::Error::new(ErrorKind::InvalidData, "the checksum does not match"))?;
    let json = [b"{", rest.strip_prefix(b",").unwrap_or(rest)].concat();
    serde_json::from_slice(&json).or_else(|error| {
        let wrapped = serde_json::from_slice::<Wrapped<T>>(&json);
        wrapped.map(|wrapped| wrapped.value).map_err(|_| invalid(error))
    })
}

/// Reads the record in a file; `None` if it is missing or damaged. A damaged one is logged once, and
/// copied to [`damaged_path`]. The file itself stays, because its existence may have a meaning.
///
/// # Errors
/// The file exists but cannot be read.
pub fn read<T: DeserializeOwned>(path: &Path) -> io::Result<Option<T>> {
    let bytes = match fs::read(path) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
        read => read?,
    };
    Ok(decode(&bytes).inspect_err(|error| set_aside(path, &bytes, error)).ok())
}

/// Replaces a record atomically, as seen by other processes. It is not synced: this is for records
/// of running tasks, which do not outlive the machine either.
///
/// # Errors
/// The operating system's error.
pub fn write<T: Serialize>(path: &Path, value: &T) -> io::Result<()> {
    OsDisk::replace_unsynced(path, &encode(value)?)
}

/// Removes the record in a file and its damaged copy, as far as they exist.
///
/// # Errors
/// One of them cannot be removed.
pub fn remove(path: &Path) -> io::Result<()> {
    [&damaged_path(path), path].into_iter().try_for_each(|path| match fs::remove_file(path) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
        removed => removed,
    })
}

/// Where the damaged content of a record is kept for inspection.
#[must_use]
pub fn damaged_path(path: &Path) -> PathBuf {
    path.with_added_extension("damaged")
}

/// The value of the checksum's field, with its closing quote.
fn checksum(rest: &[u8]) -> String {
    format!("{:08x}\"", crc32c::crc32c(rest))
}

/// What follows the checksum, if it matches.
fn verified(bytes: &[u8]) -> Option<&[u8]> {
    let (found, rest) = bytes.strip_prefix(CHECKSUM_PREFIX)?.split_first_chunk::<9>()?;
    (rest.ends_with(b"\n") && found == checksum(rest).as_bytes()).then_some(rest)
}

fn set_aside(path: &Path, bytes: &[u8], error: &io::Error) {
    let copy = damaged_path(path);
    if fs::read(&copy).is_ok_and(|known| known == bytes) {
        return;
    }
    // Records may contain secrets.
    let file = File::options().write(true).create(true).truncate(true).mode(0o600).open(&copy);
    let (path, copy) = (path.display(), copy.display());
    match file.and_then(|mut file| file.write_all(bytes)) {
        Ok(()) => tracing::warn!(%path, %error, %copy, "ignoring a damaged record"),
        Err(copying) => tracing::warn!(%path, %error, %copying, "ignoring a damaged record"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ExitRecord;
    use proptest::prelude::*;
    use serde::de::IgnoredAny;
    use serde_json::{Value, json};
    use std::collections::BTreeMap;
    use std::fmt::Debug;

    /// Checks the round trip, and that even a reader that accepts any JSON notices all damage.
    fn check<T: Serialize + DeserializeOwned + PartialEq + Debug>(value: &T) {
        let bytes = encode(value).unwrap();
        assert_eq!(decode::<T>(&bytes).unwrap(), *value);
        for bit in 0..bytes.len() * 8 {
            let mut flipped = bytes.clone();
            flipped[bit / 8] ^= 1 << (bit % 8);
            assert!(decode::<IgnoredAny>(&flipped).is_err(), "bit {bit} of {value:?}");
        }
        for length in 0..bytes.len() {
            assert!(decode::<IgnoredAny>(&bytes[..length]).is_err(), "{length} bytes of {value:?}");
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(32))]

        #[test]
        fn every_flipped_bit_and_every_truncation_is_noticed(
            fields in prop::collection::btree_map(".{0,6}", (any::<i64>(), ".{0,6}"), 0..4),
            text in ".{0,12}",
            number in any::<i64>(),
        ) {
            check(&fields);
            check(&text);
            check(&number);
        }
    }

    #[test]
    fn fields_may_have_the_names_of_the_encoding() {
        check(&BTreeMap::from([("crc32c".to_owned(), 1), ("value".to_owned(), 2)]));
        check(&BTreeMap::<String, u8>::new());
    }

    #[test]
    fn the_encoding_is_stable_and_earlier_releases_can_read_it() {
        let bytes = encode(&json!({"started_ms": 5})).unwrap();
        assert_eq!(bytes, b"{\"crc32c\":\"fd6748ed\",\"started_ms\":5}\n");
        let exit = ExitRecord::exited(3, 5, 6);
        assert_eq!(serde_json::from_slice::<ExitRecord>(&encode(&exit).unwrap()).unwrap(), exit);
        assert_eq!(decode::<Value>(br#"{"started_ms":5}"#).unwrap(), json!({"started_ms": 5}));
    }

    #[test]
    fn a_damaged_record_counts_as_missing_and_is_kept_until_it_is_removed() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("web.0.exit");
        assert_eq!(read::<i64>(&path).unwrap(), None);
        fs::write(&path, encode(&7).unwrap()).unwrap();
        assert_eq!(read::<i64>(&path).unwrap(), Some(7));
        fs::write(&path, "{").unwrap();
        assert_eq!(read::<i64>(&path).unwrap(), None);
        assert_eq!(fs::read(dir.path().join("web.0.exit.damaged")).unwrap(), b"{");
        remove(&path).unwrap();
        assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 0);
    }
}
