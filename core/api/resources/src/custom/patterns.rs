//! The regular expressions of a schema, each compiled when it is first needed.

use quorate_seams::sync::Mutex;
use quorate_types::re2::translate;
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
    let pattern = translate(pattern, false).map_err(|why| regex::Error::Syntax(why.to_owned()))?;
    regex::RegexBuilder::new(&pattern).octal(true).size_limit(SIZE).build()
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
            (r"^\101\p{^Lu}\b", "Aa\u{fc}", true),
            (r"^\\w$", r"\w", true),
            (r"^[a[]\Qa.\E{a}x{,2}\_$", "[a.{a}x{,2}_", true),
            (r"^[\w-.]+\<[a&&b~~]$", "a-.<&", true),
            (r"^[]a][^]][[:digit:]]\p{Lu}{2}[+--]$", "]x1AB,", true),
        ] {
            assert_eq!(compile(pattern).unwrap().is_match(text), expected, "{pattern} {text}");
        }
    }
}
