//! Decodes the bytes of a file, in the encodings that YAML allows and editors write.

use super::parse::refuse;
use super::{Fault, ManifestError};

/// The text of a manifest: UTF-8 or UTF-16, with or without a byte order mark.
///
/// # Errors
/// Names the file and the line that is in another encoding.
pub fn text(file: &str, bytes: Vec<u8>) -> Result<String, ManifestError> {
    let refuse = |line, found: &str| refuse(file, 0, line, Fault::Encoding(found.to_owned()));
    // A manifest starts with a byte order mark or with ASCII, to which UTF-16 adds a zero byte.
    let decoded = match bytes.get(..2) {
        Some([0xff, 0xfe] | [1..=255, 0]) => utf16(&bytes, u16::from_le_bytes),
        Some([0xfe, 0xff] | [0, 1..=255]) => utf16(&bytes, u16::from_be_bytes),
        _ => {
            return String::from_utf8(bytes).map_err(|error| {
                let valid = &error.as_bytes()[..error.utf8_error().valid_up_to()];
                let line = valid.iter().filter(|byte| **byte == b'\n').count() + 1;
                refuse(line, "not UTF-8")
            });
        }
    };
    decoded.ok_or_else(|| refuse(0, "invalid UTF-16"))
}

fn utf16(bytes: &[u8], unit: impl Fn([u8; 2]) -> u16) -> Option<String> {
    let (pairs, []) = bytes.as_chunks::<2>() else { return None };
    char::decode_utf16(pairs.iter().map(|pair| unit(*pair))).collect::<Result<_, _>>().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_encoding_gives_the_same_text() {
        let wanted = "kind: Café\n";
        let marked = format!("\u{feff}{wanted}");
        let encode = |text: &str, unit: fn(u16) -> [u8; 2]| -> Vec<u8> {
            text.encode_utf16().flat_map(unit).collect()
        };
        for bytes in [
            wanted.as_bytes().to_vec(),
            encode(wanted, u16::to_le_bytes),
            encode(wanted, u16::to_be_bytes),
            marked.as_bytes().to_vec(),
            encode(&marked, u16::to_le_bytes),
            encode(&marked, u16::to_be_bytes),
        ] {
            let text = text("file.yaml", bytes).unwrap();
            assert_eq!(text.trim_start_matches('\u{feff}'), wanted);
        }
        assert_eq!(text("empty.yaml", Vec::new()).unwrap(), "");
    }

    #[test]
    fn another_encoding_is_refused_with_its_line() {
        let error = text("old.yaml", b"a: 1\nb: caf\xe9\n".to_vec()).unwrap_err().to_string();
        assert_eq!(error, "old.yaml: line 2: the text is not UTF-8: save the file as UTF-8");
        let error = text("cut.yaml", b"\xff\xfea\0b".to_vec()).unwrap_err().to_string();
        assert_eq!(error, "cut.yaml: the text is invalid UTF-16: save the file as UTF-8");
    }
}
