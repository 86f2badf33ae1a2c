//! The syntax of CoreDNS's configuration: lines of words, each with an optional block in braces.

use std::mem::take;

/// Limit on blocks within blocks.
const MAX_DEPTH: usize = 8;

/// A line, with the lines of its block.
#[derive(Debug, Default)]
pub(super) struct Directive {
    /// Counted from 1.
    pub(super) line: usize,
    /// Never empty.
    pub(super) words: Vec<String>,
    pub(super) block: Vec<Directive>,
}

impl Directive {
    /// The first word, in lower case.
    pub(super) fn name(&self) -> String {
        self.words.first().map(|word| word.to_ascii_lowercase()).unwrap_or_default()
    }

    pub(super) fn arguments(&self) -> &[String] {
        self.words.get(1..).unwrap_or_default()
    }
}

/// Parses a file.
///
/// # Errors
/// The line of a brace that is out of place, and what is wrong with it.
pub(super) fn parse(text: &str) -> Result<Vec<Directive>, (usize, &'static str)> {
    // The directives whose blocks are open, each with those before it.
    let mut open: Vec<(Directive, Vec<Directive>)> = Vec::new();
    let mut current: Vec<Directive> = Vec::new();
    for (line, words) in lines(text) {
        let mut starts_directive = true;
        for word in words {
            let is_brace = word == "{" || word == "}";
            if word == "{" {
                let owner = current.pop().filter(|owner| owner.block.is_empty());
                let owner = owner.ok_or((line, "\"{\" follows no name"))?;
                if open.len() == MAX_DEPTH {
                    return Err((line, "blocks are nested too deeply"));
                }
                open.push((owner, take(&mut current)));
            } else if word == "}" {
                let stray = (line, "\"}\" closes no block; \"{\" needs a space before it");
                let (owner, before) = open.pop().ok_or(stray)?;
                let block = std::mem::replace(&mut current, before);
                current.push(Directive { block, ..owner });
            } else if !starts_directive && let Some(last) = current.last_mut() {
                last.words.push(word);
            } else {
                current.push(Directive { line, words: vec![word], block: Vec::new() });
            }
            starts_directive = is_brace;
        }
    }
    open.pop().map_or(Ok(current), |(owner, _)| Err((owner.line, "\"{\" is not closed")))
}

/// The words of each line that has any, with its number.
pub(super) fn lines(text: &str) -> impl Iterator<Item = (usize, Vec<String>)> {
    let lines = text.lines().map(words);
    (1..).zip(lines).filter(|(_, words)| !words.is_empty())
}

/// Splits a line at white space, up to a `#`. Both stand for themselves between double quotes.
fn words(line: &str) -> Vec<String> {
    let mut words = Vec::new();
    let mut word = String::new();
    let mut is_quoted = false;
    for character in line.chars() {
        match character {
            '"' if word.ends_with('\\') => word.push(character),
            '"' => is_quoted = !is_quoted,
            '#' if !is_quoted => break,
            _ if character.is_whitespace() && !is_quoted => words.push(take(&mut word)),
            _ => word.push(character),
        }
    }
    words.push(word);
    words.retain(|word| !word.is_empty());
    words
}
