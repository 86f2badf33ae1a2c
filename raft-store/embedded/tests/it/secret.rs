//! The secret as text.

use quorate_embedded::remote::Secret;

#[test]
fn a_file_is_read_as_editors_save_it() {
    let new = Secret::generate();
    let old = Secret::generate();
    assert_ne!(new, old);
    let file = tempfile::NamedTempFile::new().unwrap();
    let text = format!("\u{feff}{}\r\n{}\r\n", new.expose().to_uppercase(), old.expose());
    let both = new.and(old);
    let utf16: Vec<u8> = text.encode_utf16().flat_map(u16::to_le_bytes).collect();
    for bytes in [text.as_bytes(), &utf16] {
        std::fs::write(&file, bytes).unwrap();
        assert_eq!(Secret::read(&file).unwrap(), both);
    }
    std::fs::write(&file, b"\xe9").unwrap();
    let error = Secret::read(&file).unwrap_err().to_string();
    assert!(error.contains("neither UTF-8"), "{error}");
    assert_eq!(both.expose().parse::<Secret>().unwrap(), both);
    assert_eq!(format!("{both:?}"), "Secret { .. }");
}

#[test]
fn anything_else_is_refused_with_advice_and_without_the_text() {
    let valid = Secret::generate().expose();
    for (text, cause) in [
        ("\n", "empty"),
        ("hunter2", "not a password"),
        (&valid[1..], "64 hexadecimal digits"),
        (&format!("+{}", &valid[1..]), "64 hexadecimal digits"),
        (&format!("{valid},hunter2"), "not a password"),
        (&"é".repeat(32), "not a password"),
        (&"0123456789abcdef".repeat(4), "not random"),
    ] {
        let error = text.parse::<Secret>().unwrap_err().to_string();
        assert!(error.contains(cause) && error.contains("openssl rand -hex 32"), "{error}");
        assert!(!error.contains(text), "{error}");
    }
}

#[test]
fn an_endless_file_is_refused_by_its_name() {
    assert!(Secret::read("/dev/zero").unwrap_err().to_string().contains("/dev/zero"));
}
