//! Messages in statuses, events, the journal and the log. They may quote what a pod's author or its
//! program has written. Pure.
//!
//! Unstable: only for Quorate's own crates.

/// The longest message that the agent composes, in bytes.
pub const MAX_BYTES: usize = 4096;
/// What stands for the rest of a message that was cut.
const ELLIPSIS: &str = "...";
/// What stands for the value of a Secret.
const REDACTED: &str = "[redacted]";
/// Shorter values are not searched for: they occur in any text.
const MIN_SECRET_BYTES: usize = 6;
/// A longer value is recognized by this many of its first bytes, because a message may have only its
/// beginning.
const SECRET_PREFIX_BYTES: usize = 16;
/// If there are more values to search for, the whole message is redacted.
const MAX_SECRETS: usize = 4096;

/// Cuts a message to at most this many bytes.
pub fn truncate(message: &mut String, limit: usize) {
    if message.len() > limit {
        let end = message.floor_char_boundary(limit.saturating_sub(ELLIPSIS.len()));
        *message = format!("{}{ELLIPSIS}", &message[..end]);
    }
}

/// A message of at most [`MAX_BYTES`], without characters that would control a terminal.
pub fn printable(message: &str) -> String {
    let is_plain = |c: char| !c.is_control() || matches!(c, '\n' | '\t');
    let kept = message.chars().filter(|c| *c != '\r').take(MAX_BYTES + 1);
    let mut text = kept.map(|c| if is_plain(c) { c } else { '?' }).collect();
    truncate(&mut text, MAX_BYTES);
    text
}

/// Like [`printable`], and without these values, whether as they are or quoted.
pub fn redact(message: &str, secrets: &[String]) -> String {
    if secrets.len() > MAX_SECRETS {
        return REDACTED.to_owned();
    }
    let message = &message[..message.floor_char_boundary(MAX_BYTES + SECRET_PREFIX_BYTES)];
    let mut hidden = vec![false; message.len()];
    let (plain, places) = skeleton(message);
    for secret in secrets.iter().map(|it| it.trim()).filter(|it| it.len() >= MIN_SECRET_BYTES) {
        let quoted = format!("{secret:?}");
        for form in [secret, &quoted[1..quoted.len() - 1]] {
            find(message, form, |start, end| hidden[start..end].fill(true));
        }
        let (secret, _) = skeleton(secret);
        if secret.len() >= MIN_SECRET_BYTES {
            find(&plain, &secret, |start, end| hidden[places[start]..=places[end - 1]].fill(true));
        }
    }
    let mut text = String::new();
    for (at, c) in message.char_indices() {
        if !hidden[at] {
            text.push(c);
        } else if at == 0 || !hidden[at - 1] {
            text.push_str(REDACTED);
        }
    }
    printable(&text)
}

/// The ASCII letters and digits of a text outside of escape sequences, and where each is. They stay the
/// same however often Go, Rust or JSON quote the text.
fn skeleton(text: &str) -> (String, Vec<usize>) {
    let (mut plain, mut places) = (String::new(), Vec::new());
    let mut chars = text.char_indices().peekable();
    while let Some((at, c)) = chars.next() {
        if c.is_ascii_alphanumeric() {
            plain.push(c);
            places.push(at);
        } else if c == '\\' {
            let digits = match chars.next_if(|(_, c)| "abfnrtvxuU".contains(*c)) {
                Some((_, 'x')) => 2,
                Some((_, 'u')) if chars.next_if(|(_, c)| *c == '{').is_some() => 6,
                Some((_, 'u')) => 4,
                Some((_, 'U')) => 8,
                _ => 0,
            };
            for _ in 0..digits {
                chars.next_if(|(_, c)| c.is_ascii_hexdigit());
            }
        }
    }
    (plain, places)
}

/// Reports the start and end of each part of a message that is a value, or the beginning of one.
fn find(message: &str, secret: &str, mut found: impl FnMut(usize, usize)) {
    let (prefix, mut from) = (&secret[..secret.floor_char_boundary(SECRET_PREFIX_BYTES)], 0);
    while let Some(start) = message[from..].find(prefix).map(|at| from + at) {
        let same = message[start..].chars().zip(secret.chars()).take_while(|(a, b)| a == b);
        from = start + same.map(|(c, _)| c.len_utf8()).sum::<usize>();
        found(start, from);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_message_is_cut_and_cannot_control_a_terminal() {
        assert_eq!(printable("a\u{1b}[2J\u{9b}0m\r\n\tb"), "a?[2J?0m\n\tb");
        for text in ["x", "ä", "€"] {
            let cut = printable(&text.repeat(1 << 20));
            assert!(cut.len() <= MAX_BYTES && cut.ends_with(&format!("{text}...")), "{text}");
        }
        assert_eq!(printable(&"x".repeat(MAX_BYTES)), "x".repeat(MAX_BYTES));
    }

    #[test]
    fn values_of_secrets_are_redacted_however_they_are_escaped() {
        let secrets = ["marker-ä\u{1}\u{7f}\u{a0}\n-tail".to_owned()];
        for quoted in [
            r"marker-ä\x01\x7f\u00a0\n-tail",
            r"marker-ä\\x01\\x7f\\u00a0\\n-tail",
            r"marker-\u00e4\u0001\u007f\u00a0\n-tail",
            r"marker-ä\\u{1}\\u{7f}\\u{a0}\\n-tail",
        ] {
            assert_eq!(
                redact(&format!("exec: {quoted}: none"), &secrets),
                "exec: [redacted]: none"
            );
        }
    }

    #[test]
    fn values_of_secrets_are_redacted_also_if_quoted_or_cut() {
        let long = "0123456789".repeat(1000);
        let secrets = ["pass\"wörd\n".to_owned(), long.clone(), "1".to_owned()];
        let redacted = |message: &str| redact(message, &secrets);
        assert_eq!(redacted("pass\"wörd: exit code 1"), "[redacted]: exit code 1");
        assert_eq!(redacted(&format!("run {:?}", "-ppass\"wörd")), "run \"-p[redacted]\"");
        assert_eq!(redacted(&format!("run {long}: too long")), "run [redacted]");
        assert_eq!(redacted(&format!("{}, and so on", &long[..20])), "[redacted], and so on");
        assert_eq!(redact("exit code 1", &vec![String::new(); MAX_SECRETS + 1]), REDACTED);
    }
}
