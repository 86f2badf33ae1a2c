//! Splits an expression into tokens.

use crate::error::Issue;

/// Operators and punctuation, longer ones first.
const SYMBOLS: &[&str] = &[
    "==", "!=", "<=", ">=", "&&", "||", "<", ">", "+", "-", "*", "/", "%", "!", "?", ":", ".", ",",
    "(", ")", "[", "]", "{", "}",
];

#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Token<'s> {
    Word(&'s str),
    Symbol(&'static str),
    /// Without its sign, so that the smallest integer can be written.
    Int(u64),
    Uint(u64),
    Double(f64),
    String(String),
    Bytes(Vec<u8>),
    End,
}

/// The tokens with their offsets; the last one is [`Token::End`].
pub(crate) fn tokens(source: &str) -> Result<Vec<(usize, Token<'_>)>, Issue> {
    let (mut tokens, mut rest) = (Vec::new(), source);
    loop {
        rest = rest.trim_start_matches([' ', '\t', '\r', '\n', '\x0c']);
        let at = source.len() - rest.len();
        if rest.is_empty() {
            tokens.push((at, Token::End));
            return Ok(tokens);
        }
        if rest.starts_with("//") {
            rest = rest.trim_start_matches(|c| c != '\n');
            continue;
        }
        let (token, after) =
            token(rest).map_err(|why| Issue::new(at, format!("Syntax error: {why}")))?;
        tokens.push((at, token));
        rest = after;
    }
}

/// A token and the text after it.
type Lexed<'s> = Result<(Token<'s>, &'s str), &'static str>;

fn token(text: &str) -> Lexed<'_> {
    if text.strip_prefix('.').unwrap_or(text).starts_with(is_digit) {
        return number(text);
    }
    let rest = text.trim_start_matches(|c: char| c.is_ascii_alphanumeric() || c == '_');
    let word = &text[..text.len() - rest.len()];
    if rest.starts_with(['\'', '"']) {
        let prefix = word.to_ascii_lowercase();
        if ["", "r", "b", "br"].contains(&prefix.as_str()) {
            return quoted(rest, prefix.ends_with('r'), prefix.starts_with('b'));
        }
    }
    if !word.is_empty() {
        return Ok((if word == "in" { Token::Symbol("in") } else { Token::Word(word) }, rest));
    }
    let symbol = SYMBOLS.iter().find_map(|it| Some((Token::Symbol(it), text.strip_prefix(it)?)));
    symbol.ok_or("token recognition error")
}

fn is_digit(c: char) -> bool {
    c.is_ascii_digit()
}

/// The text after at least one digit.
fn after_digits(text: &str) -> Option<&str> {
    text.starts_with(is_digit).then(|| text.trim_start_matches(is_digit))
}

fn number(text: &str) -> Lexed<'_> {
    if let Some(digits) = text.strip_prefix("0x") {
        return integer(digits, 16);
    }
    let after_whole = text.trim_start_matches(is_digit);
    let rest = after_whole.strip_prefix('.').and_then(after_digits).unwrap_or(after_whole);
    let exponent =
        rest.strip_prefix(['e', 'E']).map(|it| it.strip_prefix(['+', '-']).unwrap_or(it));
    let rest = exponent.and_then(after_digits).unwrap_or(rest);
    if rest.len() == after_whole.len() {
        return integer(text, 10);
    }
    let number = text[..text.len() - rest.len()].parse::<f64>().ok().filter(|it| it.is_finite());
    Ok((Token::Double(number.ok_or("invalid double literal")?), rest))
}

fn integer(text: &str, radix: u32) -> Lexed<'_> {
    let rest = text.trim_start_matches(|c: char| c.is_digit(radix));
    let number = u64::from_str_radix(&text[..text.len() - rest.len()], radix);
    let number = number.map_err(|_| "invalid int literal")?;
    Ok(match rest.strip_prefix(['u', 'U']) {
        Some(rest) => (Token::Uint(number), rest),
        None => (Token::Int(number), rest),
    })
}

fn quoted(text: &str, is_raw: bool, is_bytes: bool) -> Lexed<'_> {
    let is_multiline = text.starts_with("'''") || text.starts_with("\"\"\"");
    let (quote, mut rest) = text.split_at(if is_multiline { 3 } else { 1 });
    let mut content = Vec::new();
    while !rest.starts_with(quote) {
        let next = rest.chars().next().filter(|c| is_multiline || !matches!(c, '\n' | '\r'));
        let next = next.ok_or("unterminated string")?;
        rest = &rest[next.len_utf8()..];
        match next {
            '\\' if !is_raw => {
                rest = unescape(rest, is_bytes, &mut content).ok_or("invalid escape sequence")?;
            }
            '\r' if rest.starts_with('\n') => {}
            '\r' => content.push(b'\n'),
            _ => content.extend(next.encode_utf8(&mut [0; 4]).bytes()),
        }
    }
    let token = match is_bytes {
        true => Token::Bytes(content),
        false => Token::String(String::from_utf8_lossy(&content).into_owned()),
    };
    Ok((token, &rest[quote.len()..]))
}

/// Appends what the text after a backslash stands for, and returns the rest.
fn unescape<'s>(text: &'s str, is_bytes: bool, content: &mut Vec<u8>) -> Option<&'s str> {
    let first = text.chars().next()?;
    if let Some(index) = "abfnrtv\\'\"`?".find(first) {
        content.push(b"\x07\x08\x0c\n\r\t\x0b\\'\"`?"[index]);
        return text.get(1..);
    }
    let (digits, radix) = match first {
        '0'..='3' => (0..3, 8),
        'x' | 'X' => (1..3, 16),
        'u' if !is_bytes => (1..5, 16),
        'U' if !is_bytes => (1..9, 16),
        _ => return None,
    };
    let code = text.get(digits.clone()).filter(|code| !code.starts_with('+'))?;
    let code = u32::from_str_radix(code, radix).ok()?;
    match is_bytes {
        true => content.push(u8::try_from(code).ok()?),
        false => content.extend(char::from_u32(code)?.encode_utf8(&mut [0; 4]).bytes()),
    }
    text.get(digits.end..)
}
