//! The names of fields in expressions: `__namespace__` for `namespace`, `a__dash__b` for `a-b`.

/// Words that cannot name a variable.
const RESERVED: &str = "true false null in as break const continue else for function if import let \
    loop package namespace return var void while";
/// What identifiers cannot contain, and the word that replaces it, in this order.
const PARTS: &[(&str, &str)] =
    &[("__", "underscores"), (".", "dot"), ("-", "dash"), ("/", "slash")];

pub(crate) fn is_reserved(word: &str) -> bool {
    RESERVED.split(' ').any(|reserved| reserved == word)
}

/// The identifier for a property; `None` if expressions cannot name it.
pub(crate) fn escape(name: &str) -> Option<String> {
    if is_reserved(name) {
        return Some(format!("__{name}__"));
    }
    let replace = |name: String, (part, word): &(&str, &str)| match name.contains(part) {
        true => name.replace(part, &format!("__{word}__")),
        false => name,
    };
    let escaped = PARTS.iter().fold(name.to_owned(), replace);
    let is_identifier = escaped.starts_with(|first: char| !first.is_ascii_digit())
        && escaped.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_');
    is_identifier.then_some(escaped)
}

/// The property that an identifier names.
pub(crate) fn unescape(identifier: &str) -> String {
    let inner = identifier.strip_prefix("__").and_then(|rest| rest.strip_suffix("__"));
    if let Some(word) = inner.filter(|word| is_reserved(word)) {
        return word.to_owned();
    }
    let (mut name, mut rest) = (String::new(), identifier);
    while let Some(first) = rest.chars().next() {
        let escaped = PARTS.iter().find_map(|(part, word)| {
            Some((*part, rest.strip_prefix("__")?.strip_prefix(word)?.strip_prefix("__")?))
        });
        let (part, after) = escaped.unwrap_or_else(|| rest.split_at(first.len_utf8()));
        name.push_str(part);
        rest = after;
    }
    name
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_escaped_as_in_kubernetes() {
        for (name, escaped) in [
            ("min_size", "min_size"),
            ("namespace", "__namespace__"),
            ("log-in.a/b", "log__dash__in__dot__a__slash__b"),
            ("a__dash__b", "a__underscores__dash__underscores__b"),
            ("a_-b", "a___dash__b"),
        ] {
            assert_eq!(escape(name).as_deref(), Some(escaped));
            assert_eq!(unescape(escaped), name);
        }
        assert_eq!(["", "1a", "a b", "é"].map(escape), [None, None, None, None]);
    }
}
