//! The keyword `format`, with the formats of strings that Kubernetes checks.

use crate::custom::patterns::Patterns;
use crate::timestamp;
use std::net::Ipv6Addr;

enum Format {
    Pattern(&'static str),
    Test(fn(&str) -> bool),
}

use Format::{Pattern, Test};

const DURATION: &str = r"(?i)^[+-]?0$|\d\s*((ns|us|µs|ms|s|m|h|hr|d|w|wk)([^a-zµ]|$)|nano|micro|milli|sec|min|hour|day|week)";
const RGB: &str = r"^rgb\((\s*(\d|[1-9]\d|1\d\d|2[0-4]\d|25[0-5])\s*,){2}\s*(\d|[1-9]\d|1\d\d|2[0-4]\d|25[0-5])\s*\)$";
const MAC: &str = r"(?i)^([\da-f]{2}[:-]){5}(([\da-f]{2}[:-]){2}|([\da-f]{2}[:-]){14})?[\da-f]{2}$|^([\da-f]{4}\.){2,3}[\da-f]{4}$";

/// The formats by their names, in which dashes do not matter.
const FORMATS: &[(&str, Format)] = &[
    ("bsonobjectid", Pattern(r"^[\da-fA-F]{24}$")),
    ("byte", Pattern(r"^([\da-zA-Z+/]{4})*[\da-zA-Z+/]{2}([\da-zA-Z+/]{2}|[\da-zA-Z+/]=|==)$")),
    ("cidr", Test(is_cidr)),
    ("creditcard", Test(is_card)),
    ("date", Test(|text| timestamp::parse(&format!("{text}T00:00:00Z")).is_some())),
    ("datetime", Test(is_date_time)),
    ("duration", Pattern(DURATION)),
    ("email", Pattern(r"^([^<>]*<[^\s<>@]+@[^\s<>@]+>|[^\s<>@,]+@[^\s<>@,]+)$")),
    ("hexcolor", Pattern(r"^#?([\da-fA-F]{3}){1,2}$")),
    ("hostname", Test(is_host_name)),
    ("ipv4", Test(|text| is_ipv4(text) || text.contains('.') && is_ipv6(text))),
    ("ipv6", Test(is_ipv6)),
    ("isbn", Test(|text| is_isbn(text, 10) || is_isbn(text, 13))),
    ("isbn10", Test(|text| is_isbn(text, 10))),
    ("isbn13", Test(|text| is_isbn(text, 13))),
    ("mac", Pattern(MAC)),
    ("password", Test(|_| true)),
    ("rgbcolor", Pattern(RGB)),
    ("ssn", Pattern(r"^\d{3}[- ]\d{2}[- ]\d{4}$")),
    (
        "uri",
        Pattern(r"^(\*|/[^\x00-\x1f]*|[a-zA-Z][\da-zA-Z+.-]*:(//[^ /]*([/?].*)?|/?([^/].*)?))$"),
    ),
    ("uuid", Test(|text| uuid_version(text).is_some())),
    ("uuid3", Test(|text| uuid_version(text) == Some('3'))),
    ("uuid4", Test(|text| uuid_version(text) == Some('4'))),
    ("uuid5", Test(|text| uuid_version(text) == Some('5'))),
];

fn find(name: &str) -> Option<&'static Format> {
    let name = name.replace('-', "");
    FORMATS.iter().find(|(known, _)| *known == name).map(|(_, format)| format)
}

/// Whether strings of this format are checked.
pub(in crate::kind::custom) fn is_format(name: &str) -> bool {
    find(name).is_some()
}

/// Whether a text has a format. Unknown formats match every text.
pub(super) fn fits(name: &str, text: &str, patterns: &Patterns) -> bool {
    match find(name) {
        Some(Pattern(pattern)) => patterns.matches(pattern, text),
        Some(Test(test)) => test(text),
        None => true,
    }
}

fn is_date_time(text: &str) -> bool {
    timestamp::parse(text).is_some() && timestamp::is_spelled_for_go(text)
}

fn byte(digits: &str) -> Option<u8> {
    digits.parse().ok().filter(|_| !digits.starts_with('+'))
}

/// Leading zeros are allowed.
fn is_ipv4(text: &str) -> bool {
    text.split('.').count() == 4 && text.split('.').all(|part| byte(part).is_some())
}

fn is_ipv6(text: &str) -> bool {
    text.parse::<Ipv6Addr>().is_ok()
}

fn is_cidr(text: &str) -> bool {
    let (address, length) = text.split_once('/').unwrap_or_default();
    byte(length)
        .is_some_and(|bits| is_ipv4(address) && bits <= 32 || is_ipv6(address) && bits <= 128)
}

/// The last of several labels consists of letters. A single one may have a dash only in second place.
fn is_host_name(text: &str) -> bool {
    let is_plain = |c: char| c.is_alphanumeric() || "$+<=>^`|~".contains(c);
    let is_label = |label: &str| {
        (1..=63).contains(&label.len())
            && !label.starts_with('-')
            && label.chars().all(|c| is_plain(c) || c == '-')
    };
    match text.rsplit_once('.') {
        None => is_label(text) && text.chars().skip(2).all(is_plain),
        Some((labels, last)) => {
            text.len() <= 255
                && labels.split('.').all(|label| is_label(label) && !label.ends_with('-'))
                && (2..=63).contains(&last.len())
                && last.chars().all(char::is_alphabetic)
        }
    }
}

/// Hexadecimal digits in groups of 8, 4, 4, 4 and 12, with or without dashes between them.
fn uuid_version(text: &str) -> Option<char> {
    let (mut rest, mut digits) = (text, String::new());
    for length in [8, 4, 4, 4, 12] {
        rest = rest.strip_prefix('-').filter(|_| length != 8).unwrap_or(rest);
        let (group, after) = rest.split_at_checked(length)?;
        digits.push_str(group);
        rest = after;
    }
    digits
        .chars()
        .nth(12)
        .filter(|_| rest.is_empty() && digits.chars().all(|c| c.is_ascii_hexdigit()))
}

fn is_isbn(text: &str, length: usize) -> bool {
    let value = |(at, c): (usize, char)| {
        if c == 'X' && at == 9 && length == 10 { Some(10) } else { c.to_digit(10) }
    };
    let digits: Option<Vec<u32>> =
        text.chars().filter(|c| !"- ".contains(*c)).enumerate().map(value).collect();
    let Some(digits) = digits.filter(|digits| digits.len() == length) else { return false };
    let weighted = digits.iter().zip(1_u32..);
    match length {
        10 => weighted.map(|(digit, place)| digit * place).sum::<u32>().is_multiple_of(11),
        _ => weighted
            .map(|(digit, place)| digit * (3 - place % 2 * 2))
            .sum::<u32>()
            .is_multiple_of(10),
    }
}

/// The Luhn check.
fn is_card(text: &str) -> bool {
    let digits: Vec<u32> = text.chars().rev().filter_map(|c| c.to_digit(10)).collect();
    let doubled = digits.iter().zip([1, 2].iter().cycle()).map(|(digit, factor)| digit * factor);
    (13..=16).contains(&digits.len())
        && doubled.map(|number| number / 10 + number % 10).sum::<u32>().is_multiple_of(10)
}
