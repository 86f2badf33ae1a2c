//! The values that a trace offers a type. One that checks its content has to accept some value, or what follows it stays unknown.

/// After this many refusals, a type has seen all samples.
pub(super) const MAX_ATTEMPTS: usize = 260;

const TEXTS: [&str; 16] = [
    "a",
    "1",
    "example1",
    "A",
    "2000-01-01T00:00:00Z",
    "2000-01-01T00:00:00",
    "2000-01-01T00:00:00+00:00[UTC]",
    "2000-01-01",
    "00:00:00",
    "PT1S",
    "1.0.0",
    "https://example.org/",
    "a@example.org",
    "10.0.0.0/8",
    "00000000-0000-4000-8000-000000000000",
    "00000000000000000000000000",
];

/// Begins with 1, which types that exclude zero accept too, and then covers every byte.
pub(super) fn number(attempt: usize) -> u16 {
    match attempt % MAX_ATTEMPTS {
        0 => 1,
        1 => 0,
        256 => 1000,
        257 => 1024,
        258 => 2000,
        259 => 10_000,
        other => u16::try_from(other).unwrap_or(1),
    }
}

pub(super) fn text(attempt: usize) -> &'static str {
    TEXTS[attempt % TEXTS.len()]
}

/// Begins with the length of a UUID.
pub(super) fn bytes(attempt: usize) -> Vec<u8> {
    vec![1; (16 + attempt) % 65]
}
