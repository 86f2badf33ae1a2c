//! Characters that look like YAML syntax but are others.
//!
//! Text that was copied from a web page, a chat or a word processor contains them. Most are
//! invisible, so an error that quotes the text does not show what is wrong with it.

/// Characters of one sort, with their name and what to do about them.
struct Confusable {
    characters: &'static str,
    name: &'static str,
    remedy: &'static str,
    /// Whether they are also common in ordinary text.
    visible: bool,
}

const CONFUSABLES: [Confusable; 10] = [
    invisible("\u{a0}\u{2007}\u{202f}", "no-break space", "type a plain space"),
    invisible(
        "\u{1680}\u{2000}\u{2001}\u{2002}\u{2003}\u{2004}\u{2005}\u{2006}\u{2008}\u{2009}\u{200a}\u{205f}\u{3000}",
        "typographic space",
        "type a plain space",
    ),
    invisible("\u{200b}\u{200c}\u{200d}\u{2060}", "zero-width character", "delete it"),
    invisible("\u{feff}", "byte order mark", "delete it"),
    invisible("\u{ad}", "soft hyphen", "delete it"),
    invisible(
        "\u{200e}\u{200f}\u{202a}\u{202b}\u{202c}\u{202d}\u{202e}\u{2066}\u{2067}\u{2068}\u{2069}",
        "bidirectional control character",
        "delete it",
    ),
    visible("“”„‟«»", "typographic quote", "type a plain \""),
    visible("‘’‚‛", "typographic quote", "type a plain '"),
    visible("‐‑‒–—−", "typographic dash", "type a plain -"),
    visible("：", "full-width colon", "type a plain one and a space"),
];

const fn invisible(
    characters: &'static str,
    name: &'static str,
    remedy: &'static str,
) -> Confusable {
    Confusable { characters, name, remedy, visible: false }
}

const fn visible(characters: &'static str, name: &'static str, remedy: &'static str) -> Confusable {
    Confusable { characters, name, remedy, visible: true }
}

/// A text to append to an error message: the first confusable character in a text, and what to do about
/// it. It is empty if there is none. The text may be a name, a value, or a message that quotes them.
#[must_use]
pub fn advice(text: &str) -> String {
    described(text).map(|found| format!("; it has {found}")).unwrap_or_default()
}

/// The first confusable character in a text, and what to do about it.
pub(crate) fn described(text: &str) -> Option<String> {
    // Messages quote invisible characters as escapes.
    let escaped = text.split("\\u{").skip(1).filter_map(|rest| {
        let (code, _) = rest.split_once('}')?;
        char::from_u32(u32::from_str_radix(code, 16).ok()?)
    });
    text.chars().chain(escaped).find_map(describe)
}

/// The first line, counted from 0, with a character that a message describes.
pub(crate) fn line(text: &str, message: &str) -> Option<usize> {
    let is_described = |character| describe(character).is_some_and(|it| message.contains(&it));
    text.lines().position(|line| line.chars().any(is_described))
}

/// What probably broke the syntax of a YAML document, with its line. That is at most a few lines
/// away from the one at which the parser gave up. Both are counted from 0.
pub(crate) fn culprit(text: &str, gave_up: usize) -> Option<(usize, String)> {
    const MAX_DISTANCE: usize = 3;
    let lines = text.lines().enumerate().filter(|(at, _)| at.abs_diff(gave_up) <= MAX_DISTANCE);
    let found = lines.filter_map(|(at, line)| Some((at, misplaced(line)?)));
    found.min_by_key(|(at, _)| (at.abs_diff(gave_up), *at))
}

/// The character of a line that stands where YAML syntax belongs.
fn misplaced(line: &str) -> Option<String> {
    let content = line.trim_start_matches([' ', '\t']);
    if content.starts_with('#') {
        return None;
    }
    if line[..line.len() - content.len()].contains('\t') {
        return Some("a tab in its indentation: indent with spaces".to_owned());
    }
    let content = content.split(" #").next().unwrap_or_default();
    content.char_indices().find_map(|(at, character)| {
        let one = find(character)?;
        let before = content[..at].trim_end();
        let is_syntax = match character {
            '：' => before.is_ascii(),
            _ => before.is_empty() || before.ends_with([':', '-', '[', '{', ',']),
        };
        (is_syntax || !one.visible).then(|| describe(character)).flatten()
    })
}

/// A description such as `a soft hyphen (U+00AD): delete it`.
fn describe(character: char) -> Option<String> {
    let Confusable { name, remedy, .. } = find(character)?;
    Some(format!("a {name} (U+{:04X}): {remedy}", u32::from(character)))
}

fn find(character: char) -> Option<&'static Confusable> {
    let is_other = !character.is_ascii();
    CONFUSABLES.iter().find(|one| is_other && one.characters.contains(character))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_character_is_named_with_its_remedy() {
        for (text, advised) in [
            ("web", ""),
            ("Łódź, 東京, don't", ""),
            ("web\u{a0}", "; it has a no-break space (U+00A0): type a plain space"),
            (
                "must be a list, is \"-\\u{200b}a\"",
                "; it has a zero-width character (U+200B): delete it",
            ),
            ("we\u{ad}b", "; it has a soft hyphen (U+00AD): delete it"),
            ("“web”", "; it has a typographic quote (U+201C): type a plain \""),
        ] {
            assert_eq!(advice(text), advised, "{text:?}");
        }
    }

    #[test]
    fn a_syntax_error_finds_the_character_next_to_it() {
        let tab = "a tab in its indentation: indent with spaces";
        for (line, found) in [
            ("  replicas: 1", None),
            ("\treplicas: 1", Some(tab)),
            ("  \t- a", Some(tab)),
            ("# a\u{a0}comment", None),
            ("a: 1 # a\u{a0}comment", None),
            ("a:\u{a0}1", Some("a no-break space (U+00A0): type a plain space")),
            ("a: “b: c”", Some("a typographic quote (U+201C): type a plain \"")),
            ("a: she said “no”, and didn’t", None),
            ("– a", Some("a typographic dash (U+2013): type a plain -")),
            ("kind：Pod", Some("a full-width colon (U+FF1A): type a plain one and a space")),
            ("note: 東京：here", None),
        ] {
            assert_eq!(misplaced(line).as_deref(), found, "{line:?}");
        }
        let text = "a:\u{a0}1\n\n\n\n\n\nb:\u{a0}2\nc: 3\n";
        assert_eq!(culprit(text, 7).map(|(at, _)| at), Some(6));
        assert_eq!(culprit(text, 1).map(|(at, _)| at), Some(0));
        assert_eq!(culprit("a:\u{a0}1\n\n\n\n\n\nb: [\n", 6), None);
    }

    #[test]
    fn a_message_leads_to_the_line_that_it_describes() {
        let text = "a: “b”\nname: web\u{a0}\n";
        assert_eq!(line(text, &advice("web\u{a0}")), Some(1));
        assert_eq!(line(text, "must be set"), None);
    }
}
