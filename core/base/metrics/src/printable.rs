//! Text of users and applications, for logs and terminals.

use std::fmt::Display;

/// Escapes what could begin a new line, command a terminal, or reorder the text around it.
#[must_use]
pub fn printable(text: impl Display) -> String {
    let mut shown = String::new();
    for it in text.to_string().chars() {
        if it.is_control() || matches!(it, '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}') {
            shown.extend(it.escape_default());
        } else {
            shown.push(it);
        }
    }
    shown
}
