//! The target of a rewrite or a redirect. Pure.

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_encode};
use regex::bytes::Captures;

/// What is escaped in a group that goes into a query.
const IN_QUERY: &AsciiSet = &NON_ALPHANUMERIC
    .remove(b'-')
    .remove(b'.')
    .remove(b'_')
    .remove(b'~')
    .remove(b'/')
    .remove(b':')
    .remove(b'@')
    .remove(b'!')
    .remove(b'$')
    .remove(b'\'')
    .remove(b'(')
    .remove(b')')
    .remove(b'*')
    .remove(b',');
/// The same for a path.
const IN_PATH: &AsciiSet = &IN_QUERY.remove(b'&').remove(b'+').remove(b';').remove(b'=');
/// Each variable may be as long as a request's path.
const MAX_VARIABLES: usize = 16;

/// A path or URL with variables.
#[derive(Debug)]
pub(crate) struct Template {
    pub(crate) text: String,
    start: String,
    /// Each with the text that follows it.
    variables: Vec<(Variable, String)>,
}

#[derive(Debug)]
enum Variable {
    Group(usize),
    RequestUri,
}

impl Template {
    pub(super) const EXPECTED: &'static str =
        "a path or URL with at most 16 of $1 to $9 and $request_uri";

    pub(super) fn parse(text: &str) -> Option<Self> {
        if !text.bytes().all(|byte| byte.is_ascii_graphic())
            || text.matches('$').count() > MAX_VARIABLES
        {
            return None;
        }
        let mut parts = text.split('$');
        let start = parts.next()?.to_owned();
        let variables = parts.map(|part| {
            if let Some(rest) = part.strip_prefix("request_uri") {
                return Some((Variable::RequestUri, rest.to_owned()));
            }
            let (digit, rest) = part.split_at_checked(1)?;
            Some((Variable::Group(digit.parse().ok()?), rest.to_owned()))
        });
        Some(Self { text: text.to_owned(), start, variables: variables.collect::<Option<_>>()? })
    }

    pub(crate) fn is_url(&self) -> bool {
        self.start.starts_with("http://") || self.start.starts_with("https://")
    }

    /// Fills in the variables. The groups are from a decoded path, and one that has not matched is empty.
    pub(crate) fn expand(&self, groups: Option<&Captures<'_>>, request_uri: &str) -> String {
        let mut text = self.start.clone();
        for (variable, rest) in &self.variables {
            match variable {
                Variable::RequestUri => text.push_str(request_uri),
                Variable::Group(number) => {
                    let escaped = if text.contains('?') { IN_QUERY } else { IN_PATH };
                    if let Some(group) = groups.and_then(|groups| groups.get(*number)) {
                        text.extend(percent_encode(group.as_bytes(), escaped));
                    }
                }
            }
            text.push_str(rest);
        }
        text
    }
}
