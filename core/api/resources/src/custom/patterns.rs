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
    regex::RegexBuilder::new(&from_go(pattern)).size_limit(SIZE).build()
}

/// Translates Go's syntax. Its Perl classes stand for ASCII characters: with all of Unicode, patterns such
/// as `\w{1,128}` would also be too large. And it reads many characters as themselves that are operators here.
fn from_go(pattern: &str) -> String {
    let (mut result, mut rest) = (String::with_capacity(pattern.len()), pattern);
    // The length of the result at the start of the open class.
    let mut class = None;
    while let Some(c) = rest.chars().next() {
        rest = &rest[c.len_utf8()..];
        let mut literal = false;
        match c {
            '\\' => {
                rest = escape(rest, &mut result);
                // After a class, a dash cannot start a range.
                if class.is_some()
                    && result.ends_with(']')
                    && !result.ends_with(r"\]")
                    && rest.starts_with('-')
                {
                    result.push('\\');
                }
                continue;
            }
            '[' if class.is_none() => {
                class = Some(result.len() + 1 + usize::from(rest.starts_with('^')));
            }
            '[' if is_named_class(rest) => {
                let (name, after) = rest.split_once(']').unwrap_or_default();
                result.extend(["[", name, "]"]);
                rest = after;
                continue;
            }
            ']' if class.is_some_and(|start| start < result.len()) => class = None,
            '[' | ']' | '&' | '~' => literal = class.is_some(),
            '-' => literal = class.is_some() && result.ends_with('-') && !result.ends_with(r"\-"),
            '{' => literal = class.is_none() && !is_repetition(rest),
            _ => {}
        }
        result.extend(literal.then_some('\\').into_iter().chain([c]));
    }
    result
}

/// Translates what follows a backslash, and returns the rest.
fn escape<'p>(rest: &'p str, result: &mut String) -> &'p str {
    let mut chars = rest.chars();
    match chars.next() {
        Some('d') => result.push_str("[0-9]"),
        Some('D') => result.push_str("[^0-9]"),
        Some('s') => result.push_str(r"[\t\n\f\r ]"),
        Some('S') => result.push_str(r"[^\t\n\f\r ]"),
        Some('w') => result.push_str("[0-9A-Za-z_]"),
        Some('W') => result.push_str("[^0-9A-Za-z_]"),
        Some(c @ ('<' | '>')) => result.push(c),
        Some('Q') => {
            let (quoted, after) = chars.as_str().split_once(r"\E").unwrap_or((chars.as_str(), ""));
            result.push_str(&regex::escape(quoted));
            return after;
        }
        Some(c @ ('p' | 'P' | 'x')) if chars.as_str().starts_with('{') => {
            result.extend(['\\', c, '{']);
            chars.next();
        }
        other => result.extend(['\\'].into_iter().chain(other)),
    }
    chars.as_str()
}

/// Whether a text after `[` is the rest of a class such as `[:alpha:]`.
fn is_named_class(rest: &str) -> bool {
    let name = rest
        .strip_prefix(':')
        .map(|it| it.trim_start_matches(|c: char| c.is_ascii_lowercase() || c == '^'));
    name.is_some_and(|after| after.starts_with(":]"))
}

/// Whether a text after `{` is the rest of `{1}`, `{1,}` or `{1,2}`.
fn is_repetition(rest: &str) -> bool {
    let after = rest.trim_start_matches(|c: char| c.is_ascii_digit() || c == ',');
    rest.starts_with(|c: char| c.is_ascii_digit()) && after.starts_with('}')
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
            (r"^[a[]\Qa.\E{a}x{,2}\_$", "[a.{a}x{,2}_", true),
            (r"^[\w-.]+\<[a&&b~~]$", "a-.<&", true),
            (r"^[]a][^]][[:digit:]]\p{Lu}{2}[+--]$", "]x1AB,", true),
        ] {
            assert_eq!(compile(pattern).unwrap().is_match(text), expected, "{pattern} {text}");
        }
    }
}
