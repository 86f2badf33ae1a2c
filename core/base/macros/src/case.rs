//! The spellings of names.

/// A field's name under a rule of `#[serde(rename_all)]`.
pub(crate) fn field(name: &str, rule: Option<&str>) -> String {
    match rule {
        Some("UPPERCASE" | "SCREAMING_SNAKE_CASE") => name.to_ascii_uppercase(),
        Some("PascalCase") => pascal(name),
        Some("camelCase") => first(&pascal(name), char::to_ascii_lowercase),
        Some("kebab-case") => name.replace('_', "-"),
        Some("SCREAMING-KEBAB-CASE") => name.to_ascii_uppercase().replace('_', "-"),
        _ => name.to_owned(),
    }
}

/// A variant's name under a rule of `#[serde(rename_all)]`.
pub(crate) fn variant(name: &str, rule: Option<&str>) -> String {
    match rule {
        None | Some("PascalCase") => name.to_owned(),
        Some("lowercase") => name.to_ascii_lowercase(),
        Some("UPPERCASE") => name.to_ascii_uppercase(),
        Some("camelCase") => first(name, char::to_ascii_lowercase),
        Some(_) => field(&snake(name), rule),
    }
}

/// The plural of a kind, in lower case.
pub(crate) fn plural(kind: &str) -> String {
    let kind = kind.to_ascii_lowercase();
    match kind.strip_suffix('y') {
        Some(stem) if !stem.ends_with(['a', 'e', 'i', 'o', 'u']) => format!("{stem}ies"),
        _ if ["s", "x", "z", "ch", "sh"].iter().any(|end| kind.ends_with(end)) => kind + "es",
        _ => kind + "s",
    }
}

fn pascal(snake: &str) -> String {
    snake.split('_').map(|word| first(word, char::to_ascii_uppercase)).collect()
}

fn snake(pascal: &str) -> String {
    let mut snake = String::new();
    for (at, letter) in pascal.char_indices() {
        if at > 0 && letter.is_uppercase() {
            snake.push('_');
        }
        snake.push(letter.to_ascii_lowercase());
    }
    snake
}

/// Changes the first letter.
fn first(word: &str, change: fn(&char) -> char) -> String {
    let mut letters = word.chars();
    letters.next().as_ref().map(change).into_iter().chain(letters).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_spelled_as_by_serde() {
        for (rule, of_field, of_variant) in [
            ("lowercase", "timed_out", "timedout"),
            ("UPPERCASE", "TIMED_OUT", "TIMEDOUT"),
            ("PascalCase", "TimedOut", "TimedOut"),
            ("camelCase", "timedOut", "timedOut"),
            ("snake_case", "timed_out", "timed_out"),
            ("SCREAMING_SNAKE_CASE", "TIMED_OUT", "TIMED_OUT"),
            ("kebab-case", "timed-out", "timed-out"),
            ("SCREAMING-KEBAB-CASE", "TIMED-OUT", "TIMED-OUT"),
        ] {
            assert_eq!(field("timed_out", Some(rule)), of_field);
            assert_eq!(variant("TimedOut", Some(rule)), of_variant);
        }
    }

    #[test]
    fn plurals_are_english() {
        let plurals = ["Build", "Policy", "Gateway", "Ingress", "Batch"].map(plural);
        assert_eq!(plurals, ["builds", "policies", "gateways", "ingresses", "batches"]);
    }
}
