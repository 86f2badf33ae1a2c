//! Decodes the bytes of a file.

use super::parse::refuse;
use super::{Fault, ManifestError};

/// The text of a file in UTF-8, or in UTF-16 with a byte order mark. The mark is not part of the text.
///
/// # Errors
/// Names the file and the line that is in another encoding.
pub fn text(file: &str, bytes: impl AsRef<[u8]>) -> Result<String, ManifestError> {
    let (text, encoding, had_errors) = encoding_rs::UTF_8.decode(bytes.as_ref());
    if had_errors {
        let valid = text.split(char::REPLACEMENT_CHARACTER).next().unwrap_or_default();
        let line = valid.matches('\n').count() + 1;
        return Err(refuse(file, 0, line, Fault::Encoding(format!("not {}", encoding.name()))));
    }
    Ok(text.into_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_encoding_gives_the_same_text() {
        let wanted = "kind: Café\n";
        let marked = format!("\u{feff}{wanted}");
        let wide = |unit: fn(u16) -> [u8; 2]| -> Vec<u8> {
            marked.encode_utf16().flat_map(unit).collect()
        };
        for bytes in [
            wanted.as_bytes().to_vec(),
            marked.as_bytes().to_vec(),
            wide(u16::to_le_bytes),
            wide(u16::to_be_bytes),
        ] {
            assert_eq!(text("file.yaml", bytes).unwrap(), wanted);
        }
        assert_eq!(text("empty.yaml", b"").unwrap(), "");
    }

    #[test]
    fn another_encoding_is_refused_with_its_line() {
        let error = text("old.yaml", b"a: 1\nb: caf\xe9\n").unwrap_err().to_string();
        assert_eq!(error, "old.yaml: line 2: the text is not UTF-8: save the file as UTF-8");
        let error = text("cut.yaml", b"\xff\xfea\0b").unwrap_err().to_string();
        assert_eq!(error, "cut.yaml: line 1: the text is not UTF-16LE: save the file as UTF-8");
    }
}
