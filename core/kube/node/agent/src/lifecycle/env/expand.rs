//! `$(NAME)` in values, commands and arguments.

use super::budget::Budget;
use quorate_types::ContextError;
use std::convert::Infallible;

/// Replaces `$(NAME)` by its value; `$$` stands for one `$`, so `$$(NAME)` becomes `$(NAME)`. References to
/// unknown names, and a `$` before anything else, are left unchanged.
///
/// Only `value` limits the length of the result.
pub(crate) fn expand<'a>(text: &str, value: impl Fn(&str) -> Option<&'a str>) -> String {
    let Ok(expanded) = expand_charging(text, value, |_| Ok::<(), Infallible>(()));
    expanded
}

/// Like [`expand`], but fails before the result outgrows a budget.
pub(super) fn expand_within<'a>(
    text: &str,
    value: impl Fn(&str) -> Option<&'a str>,
    budget: &mut Budget,
) -> Result<String, ContextError> {
    expand_charging(text, value, |bytes| budget.charge(bytes))
}

fn expand_charging<'a, E>(
    text: &str,
    value: impl Fn(&str) -> Option<&'a str>,
    mut charge: impl FnMut(usize) -> Result<(), E>,
) -> Result<String, E> {
    let mut out = String::new();
    let mut push = |piece: &str| charge(piece.len()).map(|()| out.push_str(piece));
    // The end of the text in which no reference can be closed. It is not searched again for each `$(`.
    let unclosed = text.rfind(')').map_or(text.len(), |at| text.len() - at - 1);
    let mut rest = text;
    while let Some(at) = rest.find('$') {
        push(&rest[..at])?;
        let after = &rest[at + 1..];
        let inner = after.strip_prefix('(').filter(|inner| inner.len() > unclosed);
        rest = match inner.and_then(|inner| inner.split_once(')')) {
            Some((name, tail)) => {
                push(value(name).unwrap_or(&rest[at..rest.len() - tail.len()]))?;
                tail
            }
            None => {
                push("$")?;
                after.strip_prefix('$').unwrap_or(after)
            }
        };
    }
    push(rest)?;
    Ok(out)
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn references_expand_as_kubernetes_defines() {
        let value = |name: &str| match name {
            "A" => Some("alpha"),
            "DOLLAR" => Some("$(A)"),
            _ => None,
        };
        for (text, wanted) in [
            ("", ""),
            ("--name=$(A)", "--name=alpha"),
            ("$(A)$(A)", "alphaalpha"),
            ("$$(A)", "$(A)"),
            ("$$$(A)", "$alpha"),
            ("$$$$(A)", "$$(A)"),
            ("$(B)", "$(B)"),
            ("$A $", "$A $"),
            ("$(A", "$(A"),
            ("$(A)$($$", "alpha$($"),
            ("$()", "$()"),
            ("$(DOLLAR)", "$(A)"),
            ("ä$(A)ö", "äalphaö"),
        ] {
            assert_eq!(expand(text, value), wanted, "{text}");
        }
    }

    proptest! {
        #[test]
        fn text_without_a_dollar_is_left_alone(text in "[^$]*") {
            prop_assert_eq!(expand(&text, |_| Some("x")), text);
        }
    }
}
