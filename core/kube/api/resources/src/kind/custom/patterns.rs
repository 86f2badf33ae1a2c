//! The regular expressions of a schema, each compiled when it is first needed.

use crate::stack::on_large_stack;
use quorate_seams::sync::Mutex;
use quorate_types::re2::translate;
use regex::Regex;
use std::collections::BTreeMap;

/// Memory limit of a compiled expression, because definitions come from users. Each repetition of `\pL` takes 45 kB.
const SIZE: usize = 32 << 20;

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

/// Why a new definition cannot have this expression. Stored ones may use syntax that only Rust's engine has.
pub(super) fn fault(pattern: &str) -> Option<String> {
    let foreign = translate(pattern, true).err().map(|why| format!("{why}: `{pattern}`"));
    compile(pattern).err().map(|error| error.to_string()).or(foreign)
}

fn compile(pattern: &str) -> Result<Regex, regex::Error> {
    let pattern = translate(pattern, false).map_err(|why| regex::Error::Syntax(why.to_owned()))?;
    on_large_stack(|| regex::RegexBuilder::new(&pattern).octal(true).size_limit(SIZE).build())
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
            (r"^(?P<n>a)(?P<n>b)(?<1>c)$", "abc", true),
            (r"^[\p{L}\p{Z}\p{N}_.:/=+\-@]{1,256}\S{1,1000}$", "ab", true),
            (
                r"^[\x{D800}-\x{DBFF}a][\x20-\x{D800}][\x{DFFF}-\x{FFFD}]\P{Cs}$",
                "ab\u{e000}c",
                true,
            ),
            (r"\p{Cs}|\x{D800}|\P{^Lu}", "a", false),
        ] {
            assert_eq!(compile(pattern).unwrap().is_match(text), expected, "{pattern} {text}");
        }
    }

    #[test]
    fn what_go_refuses_is_a_fault_but_still_matches() {
        for pattern in ["a{0,1001}", r"\u0061", "a**", "a{1}{1}"] {
            assert!(
                fault(pattern).is_some() && Patterns::default().matches(pattern, "a"),
                "{pattern}"
            );
        }
    }
}
