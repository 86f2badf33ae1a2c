//! Parses the objects of a manifest.

use super::split::{Chunk, split};
use super::{Fault, ManifestError};
use crate::stack::on_large_stack;
use crate::{FieldError, Object, confusable};
use quorate_types::limits::MAX_MANIFEST_BYTES;
use serde_json::Value;
use serde_saphyr::DuplicateKeyPolicy;
use std::borrow::Cow;

/// Most nodes of one document, aliases expanded.
const MAX_NODES: usize = 200_000;
/// Most bytes of the keys and values of one document, aliases expanded.
const MAX_SCALAR_BYTES: usize = 2 * MAX_MANIFEST_BYTES;
/// Deepest nesting of one document.
const MAX_DEPTH: usize = 64;
/// Most aliases in one document.
const MAX_ALIASES: usize = 1000;

/// One object of a manifest, and its position.
#[derive(Clone, Debug, PartialEq)]
pub struct Document {
    /// Number of the document in the file, counted from 1.
    pub index: usize,
    /// Line at which the document starts, counted from 1.
    pub line: usize,
    /// Position in the `List`, if the document is one.
    pub item: Option<usize>,
    /// The object.
    pub object: Object,
}

/// Parses all documents of a file. Each has a result of its own.
#[must_use]
pub fn parse(file: &str, text: &str) -> Vec<Result<Document, ManifestError>> {
    if text.len() > MAX_MANIFEST_BYTES {
        let fault = Fault::TooLarge { bytes: text.len(), limit: MAX_MANIFEST_BYTES };
        return vec![Err(refuse(file, 0, 0, fault))];
    }
    let text = plain(text);
    let numbered = split(&text).into_iter().enumerate();
    numbered.flat_map(|(index, chunk)| document(file, index + 1, chunk)).collect()
}

/// Reads one YAML or JSON document of any form, within the same bounds.
///
/// # Errors
/// The reason in words.
pub fn value(text: &str) -> Result<Value, String> {
    match lenient_value(text)? {
        (value, None) => Ok(value),
        (_, Some(duplicate)) => Err(duplicate),
    }
}

/// Like [`value`], but of duplicate keys the last one counts. The first of them is reported beside the value.
///
/// # Errors
/// The reason in words.
pub fn lenient_value(text: &str) -> Result<(Value, Option<String>), String> {
    let describe = |YamlError { line, message, .. }: YamlError| format!("line {line}: {message}");
    match split(&plain(text))[..] {
        [] => Ok((Value::Null, None)),
        [only] => match yaml(only, DuplicateKeyPolicy::Error) {
            Err(error) if error.is_duplicate_key => {
                let value = yaml(only, DuplicateKeyPolicy::LastWins).map_err(describe)?;
                Ok((value, Some(describe(error))))
            }
            read => Ok((read.map_err(describe)?, None)),
        },
        [_, next, ..] => Err(format!("line {}: a second document begins, send one", next.line)),
    }
}

/// The line of the character that the error of a document describes.
pub(super) fn line_described(text: &str, document: usize, error: &str) -> Option<usize> {
    let text = plain(text);
    let chunk = *split(&text).get(document.checked_sub(1)?)?;
    Some(chunk.line + confusable::line(chunk.text, error)?)
}

/// The text with line feeds, and without the byte order marks that YAML allows before each document, as in files that
/// were joined. Some programs end lines with carriage returns alone, and a comment would then never end.
fn plain(text: &str) -> Cow<'_, str> {
    let mut text = Cow::Borrowed(text.strip_prefix('\u{feff}').unwrap_or(text));
    if text.contains('\r') && !text.contains('\n') {
        text = Cow::Owned(text.replace('\r', "\n"));
    }
    if text.contains("\n\u{feff}") {
        text = Cow::Owned(text.replace("\n\u{feff}", "\n"));
    }
    text
}

pub(super) fn refuse(file: &str, document: usize, line: usize, fault: Fault) -> ManifestError {
    let (file, fault) = (file.to_owned(), Box::new(fault));
    ManifestError { file, document, line, fault, applied: Vec::new() }
}

fn document(file: &str, index: usize, chunk: Chunk<'_>) -> Vec<Result<Document, ManifestError>> {
    let value = match yaml(chunk, DuplicateKeyPolicy::Error) {
        Ok(Value::Null) => return Vec::new(),
        Ok(value) => value,
        Err(YamlError { line, message, .. }) => {
            return vec![Err(refuse(file, index, line, Fault::Yaml(message)))];
        }
    };
    let line = chunk.line;
    expand(value)
        .into_iter()
        .map(|(item, value)| match value.and_then(Object::from_value) {
            Ok(object) => Ok(Document { index, line, item, object }),
            Err(error) => {
                let described = confusable::line(chunk.text, &error.to_string());
                let line = line + described.unwrap_or(0);
                Err(refuse(file, index, line, Fault::Shape { item, error }))
            }
        })
        .collect()
}

/// The document itself, or the items of a `List` or of a list of one kind, such as a `ConfigMapList`.
fn expand(value: Value) -> Vec<(Option<usize>, Result<Value, FieldError>)> {
    let text = |name: &str| value.get(name).and_then(Value::as_str).unwrap_or_default();
    let (version, items) = (text("apiVersion"), value.get("items"));
    let kind = match text("kind").strip_suffix("List") {
        Some("") if version == "v1" => "",
        Some(kind) if !kind.is_empty() && items.is_some_and(Value::is_array) => kind,
        _ => return vec![(None, Ok(value))],
    };
    // The items of a list of one kind need not repeat `apiVersion` and `kind`.
    let whole = |item: &Value| {
        let mut item = item.clone();
        if let Some(fields) = item.as_object_mut().filter(|_| !kind.is_empty()) {
            fields.entry("apiVersion").or_insert_with(|| version.into());
            fields.entry("kind").or_insert_with(|| kind.into());
        }
        item
    };
    match items {
        Some(Value::Array(items)) => {
            items.iter().enumerate().map(|(at, item)| (Some(at), Ok(whole(item)))).collect()
        }
        None | Some(Value::Null) => Vec::new(),
        Some(_) => vec![(None, Err(FieldError::invalid("items", "must be a list of objects")))],
    }
}

/// Why a document cannot be parsed.
struct YamlError {
    /// The line in the file.
    line: usize,
    message: String,
    is_duplicate_key: bool,
}

/// Parses one document as Kubernetes does, as YAML 1.1: `0400` is octal, `yes` is true.
fn yaml(chunk: Chunk<'_>, duplicates: DuplicateKeyPolicy) -> Result<Value, YamlError> {
    let options = serde_saphyr::options! {
        budget: serde_saphyr::budget! {
            max_nodes: MAX_NODES,
            max_total_scalar_bytes: MAX_SCALAR_BYTES,
            max_depth: MAX_DEPTH,
            max_aliases: MAX_ALIASES,
        },
        duplicate_keys: duplicates,
        legacy_octal_numbers: true,
        with_snippet: false,
    };
    let parsed = on_large_stack(|| serde_saphyr::from_str_with_options(chunk.text, options));
    let parsed = parsed.map_err(|error| {
        let within = error.location().and_then(|at| usize::try_from(at.line()).ok());
        let line = chunk.line + within.filter(|line| *line > 0).map_or(0, |line| line - 1);
        if let serde_saphyr::Error::DuplicateMappingKey { key, .. } = &error {
            // Kubernetes' message.
            let message =
                format!("key {:?} already set in map", key.as_deref().unwrap_or_default());
            return YamlError { line, message, is_duplicate_key: true };
        }
        let culprit = confusable::culprit(chunk.text, line - chunk.line);
        let culprit = culprit.map(|(at, found)| format!("; line {} has {found}", chunk.line + at));
        let message = reason(&error) + &culprit.unwrap_or_default();
        YamlError { line, message, is_duplicate_key: false }
    });
    parsed.map(|mut value| {
        whole(&mut value);
        value
    })
}

/// Makes `10.0` and `1e3` integers, as they are in Kubernetes' JSON.
fn whole(value: &mut Value) {
    match value {
        Value::Number(number) if number.is_f64() => {
            let text = number.as_f64().unwrap_or_default().to_string();
            if let Ok(whole) = text.parse::<i64>() {
                *value = whole.into();
            }
        }
        Value::Array(items) => items.iter_mut().for_each(whole),
        Value::Object(fields) => fields.values_mut().for_each(whole),
        _ => {}
    }
}

/// The parser's message without its position, which counts from the start of the document.
fn reason(error: &serde_saphyr::Error) -> String {
    let message = error.to_string();
    let Some(location) = error.location() else { return message };
    let position = format!("at line {}, column {}", location.line(), location.column());
    let column = format!("at column {}", location.column());
    message.replace(&position, &column)
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn scalars_are_read_as_kubernetes_reads_them() {
        for (text, expected) in [
            ("0400", json!(256)),
            ("0o400", json!(256)),
            ("0x10", json!(16)),
            ("-010", json!(-8)),
            ("1_000", json!(1000)),
            ("08", json!(8)),
            ("10.0", json!(10)),
            ("1e3", json!(1000)),
            ("0.5", json!(0.5)),
            ("yes", json!(true)),
            ("Off", json!(false)),
            ("~", json!(null)),
            ("'0400'", json!("0400")),
            ("\"no\"", json!("no")),
            ("1.2.3", json!("1.2.3")),
            ("2026-01-01", json!("2026-01-01")),
        ] {
            assert_eq!(value(&format!("a: {text}\n")), Ok(json!({ "a": expected })), "{text}");
        }
    }

    #[test]
    fn one_document_may_have_markers_and_a_mark_of_an_editor() {
        for text in [
            "a: 1",
            "\u{feff}---\r\na: 1\r\n",
            "---\n# first\n---\na: 1\n---\n",
            "# lines of an old Mac\ra: 1\r",
            "# joined with\n\u{feff}---\na: 1\n",
        ] {
            assert_eq!(value(text), Ok(json!({ "a": 1 })), "{text:?}");
        }
        assert_eq!(value(""), Ok(Value::Null));
        assert!(value("a: 1\n---\nb: 2\n").unwrap_err().starts_with("line 2: a second"));
    }

    #[test]
    fn an_error_of_syntax_names_the_character_that_was_copied() {
        for (text, cause) in [
            ("a: 1\nb:\u{a0}2\nc: 3\n", "line 2 has a no-break space (U+00A0): type a plain space"),
            ("a:\n  b:\u{a0}2\n  c: 3\n", "line 2 has a no-break space"),
            ("a:\n  b: 1\n\u{a0}\u{a0}c\nd: 3\n", "line 3 has a no-break space"),
            ("a:\n  - b\n  \u{200b}- c\n", "line 3 has a zero-width character (U+200B): delete it"),
            ("a: 1\nb: “c: d”\n", "line 2 has a typographic quote (U+201C): type a plain \""),
            ("a:\n\tb: 1\n", "line 2 has a tab in its indentation: indent with spaces"),
            ("a：1\nb: 2\n", "line 1 has a full-width colon"),
        ] {
            let error = value(text).unwrap_err();
            assert!(error.contains(cause), "{text:?}: {error}");
        }
        let other = value("a: it’s “here”\nb: [\n").unwrap_err();
        assert!(!other.contains("has a"), "{other}");
    }
}
