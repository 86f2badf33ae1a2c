//! Rewrites the links of a proxied page, so that they lead through the proxy too. Pure.
//!
//! Invariants: only the values of attributes that hold a URL change; the result does not depend on how the page is cut
//! into pieces; the memory needed is bounded.

/// The attributes of HTML that hold a URL.
const ATTRIBUTES: [&str; 14] = [
    "action",
    "background",
    "cite",
    "classid",
    "codebase",
    "data",
    "formaction",
    "href",
    "icon",
    "longdesc",
    "manifest",
    "poster",
    "src",
    "usemap",
];
/// Elements whose content is text, even if it looks like tags.
const RAW_TEXT: [&str; 4] = ["script", "style", "textarea", "title"];
/// The most bytes that are kept of a name or link. Only the beginning of a link changes.
const MAX_KEPT: usize = 2048;

/// Where links lead.
#[derive(Clone, Debug)]
pub(super) struct Links {
    /// The path of the proxy, without a slash at the end.
    pub(super) prefix: String,
    /// The host that the page believes it is on.
    pub(super) host: String,
}

impl Links {
    /// The link through the proxy. Relative links and those to other hosts are unchanged.
    pub(super) fn rewrite(&self, link: &[u8]) -> Vec<u8> {
        let schemes = [&b"http://"[..], b"https://", b"//"];
        let remote = schemes.iter().find_map(|scheme| link.strip_prefix(*scheme));
        let path = remote.map_or(Some(link), |rest| rest.strip_prefix(self.host.as_bytes()));
        match path.filter(|path| path.starts_with(b"/")) {
            Some(path) if path.starts_with(self.prefix.as_bytes()) => path.to_vec(),
            Some(path) => [self.prefix.as_bytes(), path].concat(),
            None => link.to_vec(),
        }
    }
}

/// The states of HTML's tokenizer that matter here.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum State {
    Text,
    TagName,
    /// With the number of dashes just before.
    Comment(usize),
    /// With the number of bytes of the end tag that have been seen.
    RawText(usize),
    BeforeName,
    Name,
    AfterName,
    BeforeValue,
    /// With its quote, and whether it is a link that is being kept.
    Value(Option<u8>, bool),
}

/// A page that is being rewritten.
#[derive(Debug)]
pub(super) struct Page {
    links: Links,
    state: State,
    tag: Vec<u8>,
    name: Vec<u8>,
    link: Vec<u8>,
}

impl Page {
    pub(super) fn new(links: Links) -> Self {
        Self { links, state: State::Text, tag: Vec::new(), name: Vec::new(), link: Vec::new() }
    }

    /// Rewrites the next piece. A link is returned once it is complete.
    pub(super) fn rewrite(&mut self, piece: &[u8]) -> Vec<u8> {
        let mut out = Vec::with_capacity(piece.len());
        for byte in piece.iter().copied() {
            let was_link = matches!(self.state, State::Value(_, true));
            self.state = self.next(byte);
            if !matches!(self.state, State::Value(_, true)) {
                if was_link {
                    out.extend(self.links.rewrite(&std::mem::take(&mut self.link)));
                }
                out.push(byte);
            } else if was_link || self.state == State::Value(None, true) {
                self.link.push(byte);
            } else {
                // The opening quote.
                out.push(byte);
            }
        }
        out
    }

    fn next(&mut self, byte: u8) -> State {
        use State::{
            AfterName, BeforeName, BeforeValue, Comment, Name, RawText, TagName, Text, Value,
        };
        let (is_space, lower) = (byte.is_ascii_whitespace(), byte.to_ascii_lowercase());
        match (self.state, byte) {
            (Text, b'<') => {
                self.tag.clear();
                TagName
            }
            (Text, _) | (Comment(2..), b'>') => Text,
            (Comment(dashes), b'-') => Comment((dashes + 1).min(2)),
            (Comment(_), _) => Comment(0),
            (RawText(seen), _) => match b"</".iter().chain(&self.tag).nth(seen) {
                Some(wanted) if *wanted == lower => RawText(seen + 1),
                Some(_) => RawText(usize::from(byte == b'<')),
                None => Text,
            },
            (Value(Some(quote), _), _) if byte == quote => BeforeName,
            (Value(None, _), _) if is_space => BeforeName,
            (Value(quote, is_link), _) if quote.is_some() || byte != b'>' => {
                Value(quote, is_link && self.link.len() < MAX_KEPT)
            }
            (_, b'>') if RAW_TEXT.iter().any(|tag| tag.as_bytes() == self.tag) => RawText(0),
            (_, b'>') => Text,
            (TagName, _) if self.tag.is_empty() && !byte.is_ascii_alphabetic() && byte != b'!' => {
                Text
            }
            (TagName, b'-') if self.tag == b"!-" => Comment(0),
            (TagName, _) if !is_space => keep(&mut self.tag, lower, TagName),
            (Name | AfterName, b'=') => BeforeValue,
            (Name | AfterName, _) if is_space => AfterName,
            (BeforeValue, _) if is_space => BeforeValue,
            (BeforeValue, _) => {
                let is_link = ATTRIBUTES.iter().any(|name| name.as_bytes() == self.name);
                Value(Some(byte).filter(|byte| b"\"'".contains(byte)), is_link)
            }
            _ if is_space => BeforeName,
            (Name, _) => keep(&mut self.name, lower, Name),
            _ => {
                self.name.clear();
                keep(&mut self.name, lower, Name)
            }
        }
    }
}

fn keep(name: &mut Vec<u8>, byte: u8, state: State) -> State {
    if name.len() < MAX_KEPT {
        name.push(byte);
    }
    state
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn links_to_the_own_host_lead_through_the_proxy_however_the_page_is_cut() {
        let long = "x".repeat(2 * MAX_KEPT);
        for (page, expected) in [
            (r#"<a href="/a">/b</a>"#, r#"<a href="/p/a">/b</a>"#),
            ("<IMG alt='>' SRC = '/a?b#c'/>", "<IMG alt='>' SRC = '/p/a?b#c'/>"),
            ("<form hidden action=/a><a href=/b c>", "<form hidden action=/p/a><a href=/p/b c>"),
            (r#"<a href="http://web/a"><a href="//web/b">"#, r#"<a href="/p/a"><a href="/p/b">"#),
            (
                r#"<script src="/a">"<a href='/b'>"</script><a href="/c">"#,
                r#"<script src="/p/a">"<a href='/b'>"</script><a href="/p/c">"#,
            ),
            (
                r#"<!-- > <a href="/a"> --><a href="/b">"#,
                r#"<!-- > <a href="/a"> --><a href="/p/b">"#,
            ),
            (&format!("<a href=\"/{long}\">"), &format!("<a href=\"/p/{long}\">")),
            (r#"<a href="a" title="/b" src=""> 1 < 2 href="/c""#, ""),
            (r#"<a href="//other/a"><a href="https://web.example/"><a href="/p/a">"#, ""),
        ] {
            let expected = if expected.is_empty() { page } else { expected };
            for size in [1, 7, page.len()] {
                let mut own = Page::new(Links { prefix: "/p".to_owned(), host: "web".to_owned() });
                let pieces = page.as_bytes().chunks(size).flat_map(|piece| own.rewrite(piece));
                assert_eq!(String::from_utf8(pieces.collect()).unwrap(), expected, "by {size}");
            }
        }
    }
}
