//! The values that the parts of a made-up key can take. They are chosen to tell common orders from that of the bytes, and to
//! include values that are often taken for equal.

use serde_json::Value;

/// Small numbers, the edges of each width, and the bits of the floats ±1, ±2 and -0. The first is the most widely accepted.
#[rustfmt::skip]
pub(super) const NUMBERS: &[i128] = &[
    1, 0, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 16, 20, 23, 30, 31, 40, 50, 59, 60, 65, 97, 99, 100, 127, 128, 200, 255, 256, 257, 999, 1000, 1024,
    2026, 32_767, 32_768, 65_535, 65_536, 1_000_000, 1_000_000_000, (1 << 31) - 1, 1 << 31, (1 << 32) - 1, 1 << 32,
    (1 << 63) - 1, 1 << 63, (1 << 64) - 1, 1 << 64, i128::MAX,
    -1, -2, -10, -128, -256, -1000, -32_768, -(1 << 31), -(1 << 63), i128::MIN,
    0x3f80 << 16, 0x4000 << 16, 0xbf80 << 16, 0xc000 << 16, 0x3ff0 << 48, 0x4000 << 48, 0xbff0 << 48, 0xc000 << 48,
];

pub(super) const CHARACTERS: &[char] = &['a', 'b', 'z', 'A', 'B', '0', '9', ' ', '_', 'é', 'É'];

pub(super) const LENGTHS: &[usize] = &[1, 0, 2, 3];

#[rustfmt::skip]
const STRINGS: &[&str] = &[
    // Case, length, accents, blanks and separators.
    "a", "b", "z", "A", "B", "Z", "", "aa", "ab", "ba", "aB", "abc", "abd", "ABC", "alice", "Alice", "bob", "Bob", "zed", " a", "a ",
    "a b", "a  b", "a-b", "a_b", "a:b", "_a", "e", "é", "É", "e\u{301}", "ß", "ss", "\u{ff5e}", "\u{1f600}",
    // Words that are often put first or last.
    "*", "-", "admin", "all", "any", "default", "global", "latest", "local", "main", "master", "none", "other", "primary", "root",
    "system", "unknown", "low", "medium", "high",
    // Paths, hosts, mail and URLs.
    "/", "/a", "/a/", "/a/b", "/a.b", "a/", "a/b", "a//b", "a/./b", "a.b", "b.a", "a.b.", "a.example.org", "b.example.com",
    "a@example.org", "A@example.org", "a@EXAMPLE.org", "a+b@example.org", "b@example.com", "http://a.example/", "http://a.example",
    "http://a.example/a", "https://a.example/", "http://b.example/",
    // Numbers, versions and addresses.
    "0", "1", "2", "9", "10", "01", "100", "-0", "-1", "-2", "0.5", "1.0", "1.00", "1.5", "9.5", "10.5", "1.9", "1.10", "1e3", "a2", "a9",
    "a10", "a01", "a1", "a-9", "a-10", "1.0.0", "1.0.0-a", "1.0.0+a", "1.9.0", "1.10.0", "v1", "v9", "v10", "9.0.0.1", "10.0.0.1",
    "10.0.0.9", "10.0.0.10", "9.0.0.0/8", "10.0.0.0/8",
    // Times, dates and durations.
    "2026-01-01T12:00:00Z", "2026-01-01T12:00:00.500Z", "2026-01-01T12:00:01Z", "2026-01-02T00:00:00Z", "1969-01-01T00:00:00Z",
    "2026-01-01T13:00:00+01:00", "2026-01-01T12:30:00+01:00", "2026-01-01T12:00:00+00:00[+00:00]", "2026-01-01T13:00:00+01:00[+01:00]",
    "2026-01-01T12:00:00", "2026-01-01T12:00:00.500", "2026-01-02T00:00:00", "+10000-01-01T00:00:00", "-0001-01-01T00:00:00",
    "-000001-01-01T00:00:00", "-000002-01-01T00:00:00", "2026-01-01", "2026-01-02", "2026-10-01", "1969-01-01", "+10000-01-01",
    "-0001-01-01", "-0002-01-01", "-000001-01-01", "-000002-01-01", "09:00:00", "12:00:00", "12:00:00.500", "23:59:59", "PT9S",
    "PT10S", "PT1M", "PT60S", "PT1H", "-PT1S", "9s", "10s", "60s", "1m",
];

/// How many characters of a pattern are varied, from its end.
const MAX_VARIED_CHARACTERS: usize = 40;
/// Longer strings are no patterns.
const MAX_PATTERN_BYTES: usize = 512;
const MAX_STRINGS: usize = 4000;

pub(super) struct Candidates {
    pub(super) strings: Vec<String>,
    pub(super) bytes: Vec<Vec<u8>>,
}

impl Candidates {
    /// The strings in `patterns` and variations of them are candidates too, for types that accept only a format of their own.
    pub(super) fn new(patterns: &[Value]) -> Self {
        let mut strings: Vec<String> = STRINGS.iter().map(|&text| text.to_owned()).collect();
        let mut pending = Vec::from_iter(patterns);
        while strings.len() < MAX_STRINGS
            && let Some(value) = pending.pop()
        {
            match value {
                Value::String(text) if text.len() <= MAX_PATTERN_BYTES => vary(text, &mut strings),
                Value::Array(items) => pending.extend(items),
                Value::Object(fields) => pending.extend(fields.values()),
                _ => {}
            }
        }
        let mut bytes: Vec<Vec<u8>> = STRINGS.iter().map(|&text| text.into()).collect();
        // The lengths of common ids and hashes.
        for length in [4, 8, 12, 16, 20, 32, 64] {
            for at in [0, length / 2, length - 1] {
                for byte in [0, 2, 0x80, 0xff] {
                    let mut id = vec![1; length];
                    id[at] = byte;
                    bytes.push(id);
                }
            }
        }
        Self { strings, bytes }
    }
}

fn vary(text: &str, strings: &mut Vec<String>) {
    strings.extend([text.to_owned(), text.to_uppercase(), text.to_lowercase()]);
    for (at, character) in text.char_indices().rev().take(MAX_VARIED_CHARACTERS) {
        let before = &text[..at];
        let after = &text[at + character.len_utf8()..];
        for other in ["", "0", "1", "2", "9", "01", "10", "a", "f", "A", "F"] {
            strings.push([before, other, after].concat());
        }
    }
}
