//! The keyword `format`.

use crate::timestamp;
use std::net::{Ipv4Addr, Ipv6Addr};

/// Whether a text has a format. Unknown formats match every text.
pub(super) fn fits(form: &str, text: &str) -> bool {
    match form {
        "date-time" | "datetime" => timestamp::parse(text).is_some(),
        "date" => timestamp::parse(&format!("{text}T00:00:00Z")).is_some(),
        "ipv4" => text.parse::<Ipv4Addr>().is_ok(),
        "ipv6" => text.parse::<Ipv6Addr>().is_ok(),
        "uuid" => is_uuid(text),
        _ => true,
    }
}

/// Hexadecimal digits in groups of 8, 4, 4, 4 and 12.
fn is_uuid(text: &str) -> bool {
    let groups: Vec<&str> = text.split('-').collect();
    let lengths = groups.iter().map(|group| group.len());
    lengths.eq([8, 4, 4, 4, 12])
        && groups.iter().all(|group| group.bytes().all(|byte| byte.is_ascii_hexdigit()))
}
