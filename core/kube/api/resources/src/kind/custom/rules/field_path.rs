//! The `fieldPath` of a rule: `.spec.ports`, `.labels['app.kubernetes.io/name']`.

use serde_json::Value;

/// The steps that it adds to the path of an error; `None` if it names no field of the schema.
pub(super) fn resolve(mut rest: &str, mut schema: &Value) -> Option<String> {
    let mut steps = String::new();
    while !rest.is_empty() {
        let name;
        (name, rest) = step(rest)?;
        if let Some(properties) = schema.get("properties") {
            schema = properties.get(&name)?;
            steps = super::join(&steps, &name);
        } else {
            schema = schema.get("additionalProperties")?;
            steps += &format!("[{name}]");
        }
    }
    Some(steps)
}

/// The first name in a path, and the rest.
fn step(path: &str) -> Option<(String, &str)> {
    if let Some(rest) = path.strip_prefix('.').filter(|rest| !rest.is_empty()) {
        let (name, rest) = rest.split_at(rest.find(['.', '[', ']']).unwrap_or(rest.len()));
        return Some((name.to_owned(), rest));
    }
    let (mut name, mut chars) = (String::new(), path.strip_prefix("['")?.chars());
    loop {
        match chars.next()? {
            '\'' => return Some((name, chars.as_str().strip_prefix(']')?)),
            '\\' => name
                .push(char::from(b"\x07\x08\x0c\n\r\t\x0b'\\"["abfnrtv'\\".find(chars.next()?)?])),
            other => name.push(other),
        }
    }
}
