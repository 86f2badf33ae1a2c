//! A rule of CoreDNS's `rewrite name`.

use super::absolute;
use regex::bytes::{Regex, RegexBuilder};

/// Limit on the size of a compiled regular expression.
const MAX_REGEX_BYTES: usize = 64 << 10;
/// Limit on the text of a name.
const MAX_NAME_BYTES: usize = 254;

/// Replaces the name of a query.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Rewrite {
    from: Pattern,
    to: String,
    /// Whether later rules apply to the result.
    pub(super) continues: bool,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum Pattern {
    Exact(String),
    Prefix(String),
    Suffix(String),
    Substring(String),
    Regex(Expression),
}

/// A regular expression that is compared by its text.
#[derive(Clone, Debug)]
struct Expression(Regex);

impl Rewrite {
    /// Reads the words after `rewrite`, including those of its block.
    pub(super) fn parse(words: &[&str]) -> Result<Self, String> {
        let (continues, words) = match words {
            [mode @ ("continue" | "stop"), rest @ ..] => (*mode == "continue", rest),
            _ => (false, words),
        };
        let (kind, from, to, options) = match words {
            ["name", from, to] => ("exact", *from, *to, &[][..]),
            ["name", kind, from, to, options @ ..] => (*kind, *from, *to, options),
            _ => return Err("only \"rewrite name [TYPE] FROM TO\" is supported".to_owned()),
        };
        check_options(options)?;
        if to.len() > MAX_NAME_BYTES {
            return Err("the new name is too long".to_owned());
        }
        let (from, to) = match kind {
            "exact" => (Pattern::Exact(absolute(from)), super::read::name(to)?),
            "prefix" => (Pattern::Prefix(from.to_ascii_lowercase()), to.to_owned()),
            "suffix" => (Pattern::Suffix(absolute(from)), to.to_owned()),
            "substring" => (Pattern::Substring(from.to_ascii_lowercase()), to.to_owned()),
            "regex" => (Pattern::Regex(Expression::compile(from)?), to.to_owned()),
            _ => return Err(format!("{kind:?} is not exact, prefix, suffix, substring or regex")),
        };
        Ok(Self { from, to, continues })
    }

    /// The new name; `None` if the rule does not match, or the result is too long.
    pub(super) fn apply(&self, name: &str) -> Option<String> {
        let to = &self.to;
        let rewritten = match &self.from {
            Pattern::Exact(from) => (name == from).then(|| to.clone()),
            Pattern::Prefix(from) => name.strip_prefix(from).map(|rest| format!("{to}{rest}")),
            Pattern::Suffix(from) => name.strip_suffix(from).map(|rest| format!("{rest}{to}")),
            Pattern::Substring(from) => name.contains(from).then(|| name.replace(from, to)),
            Pattern::Regex(from) => from.expand(name, to),
        };
        rewritten.map(|name| absolute(&name)).filter(|name| name.len() <= MAX_NAME_BYTES)
    }
}

/// Answers always have the name that was asked for, which is the purpose of `answer auto` and `answer name`.
fn check_options(mut options: &[&str]) -> Result<(), String> {
    loop {
        options = match options {
            [] => return Ok(()),
            ["answer" | "auto", rest @ ..] | ["name", _, _, rest @ ..] => rest,
            [other, ..] => return Err(format!("the option {other:?} of rewrite is not supported")),
        };
    }
}

impl Expression {
    fn compile(pattern: &str) -> Result<Self, String> {
        let mut builder = RegexBuilder::new(pattern);
        builder.unicode(false).case_insensitive(true);
        builder.size_limit(MAX_REGEX_BYTES).dfa_size_limit(MAX_REGEX_BYTES);
        builder.build().map(Self).map_err(|error| {
            let error = error.to_string();
            let cause = error.lines().last().unwrap_or_default().trim_start_matches("error: ");
            format!("invalid regular expression: {cause}")
        })
    }

    /// The template with the groups in place of `{1}`, `{2}` and so on. The final dot of the name is optional.
    fn expand(&self, name: &str, template: &str) -> Option<String> {
        let mut forms = [name, name.trim_end_matches('.')].into_iter();
        let groups = forms.find_map(|form| self.0.captures(form.as_bytes()))?;
        let mut expanded = template.to_owned();
        for (number, group) in groups.iter().enumerate() {
            let group = String::from_utf8_lossy(group.map_or(&[][..], |group| group.as_bytes()));
            expanded = expanded.replace(&format!("{{{number}}}"), &group);
        }
        Some(expanded)
    }
}

impl PartialEq for Expression {
    fn eq(&self, other: &Self) -> bool {
        self.0.as_str() == other.0.as_str()
    }
}

impl Eq for Expression {}
