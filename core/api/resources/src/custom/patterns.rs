//! The regular expressions of a schema, each compiled when it is first needed.

use quorate_seams::sync::Mutex;
use regex::Regex;
use std::collections::BTreeMap;

/// Memory limit of a compiled expression, because definitions come from users.
const SIZE: usize = 1 << 20;

/// Compiled expressions by their text; `None` for invalid ones.
#[derive(Debug, Default)]
pub(super) struct Patterns(Mutex<BTreeMap<String, Option<Regex>>>);

impl Patterns {
    /// Whether a text contains a match. Invalid expressions match nothing.
    pub(super) fn matches(&self, pattern: &str, text: &str) -> bool {
        let found = {
            let mut known = self.0.lock();
            if !known.contains_key(pattern) {
                known.insert(pattern.to_owned(), compile(pattern).ok());
            }
            known.get(pattern).cloned().flatten()
        };
        found.is_some_and(|regex| regex.is_match(text))
    }
}

/// Compiles an expression.
pub(super) fn compile(pattern: &str) -> Result<Regex, regex::Error> {
    regex::RegexBuilder::new(&ascii(pattern)).size_limit(SIZE).build()
}

/// Replaces the classes that stand for ASCII characters in Go. With all of Unicode, patterns such as
/// `\w{1,128}` would be too large.
fn ascii(pattern: &str) -> String {
    let (mut result, mut chars) = (String::with_capacity(pattern.len()), pattern.chars());
    while let Some(c) = chars.next() {
        if c != '\\' {
            result.push(c);
            continue;
        }
        let escaped = chars.next();
        match escaped {
            Some('d') => result.push_str("[0-9]"),
            Some('D') => result.push_str("[^0-9]"),
            Some('s') => result.push_str(r"[\t\n\f\r ]"),
            Some('S') => result.push_str(r"[^\t\n\f\r ]"),
            Some('w') => result.push_str("[0-9A-Za-z_]"),
            Some('W') => result.push_str("[^0-9A-Za-z_]"),
            _ => {
                result.push(c);
                result.extend(escaped);
            }
        }
    }
    result
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn classes_are_those_of_go() {
        for (pattern, text, expected) in [
            (r"^[\w][\w.-]{0,127}$", "v1.2-rc_3", true),
            (r"^[\w+=,.@-]{1,64}$", "gr\u{fc}n", false),
            (r"^[^\W_]+\d\.\s$", "a1. ", true),
            (r"^\\w$", r"\w", true),
        ] {
            assert_eq!(compile(pattern).unwrap().is_match(text), expected, "{pattern} {text}");
        }
    }
}
