//! JSON patch, RFC 6902: operations in order, all or none.
//!
//! As in Kubernetes, and unlike in the library, a missing value counts as null, `replace` may add a
//! field, a negative index counts from the end of its list, and the size
//! of all copies is limited. So is the depth of the document, which each operation could double,
//! and the number of list items that the operations shift.

use super::{PatchError, TEST_FAILED};
use crate::field::{excerpt, is_within};
use json_patch::jsonptr::Pointer;
use json_patch::{CopyOperation, MoveOperation, PatchErrorKind, PatchOperation, patch_unsafe};
use serde::Deserialize;
use serde_json::Value;
use std::slice;

/// Most operations of one patch (Kubernetes' limit).
const MAX_OPERATIONS: usize = 10_000;
/// Most bytes that the copies of one patch may add (Kubernetes' limit). Without it, each copy could
/// double the document.
const MAX_COPIED_BYTES: usize = 3 * 1024 * 1024;

/// Most list items that one patch may shift, by adding or removing items before them.
const MAX_SHIFTED_ITEMS: usize = 200_000_000;
/// Most levels of a document after each operation: as many as the JSON parser accepts.
const MAX_LEVELS: usize = 128;

/// The document after all operations.
///
/// # Errors
/// The patch is not a list of operations, or one of them does not fit the document.
pub fn json_patch(document: &Value, patch: &Value) -> Result<Value, PatchError> {
    let operations = patch
        .as_array()
        .ok_or_else(|| PatchError::malformed("a JSON patch must be a list of operations"))?;
    if operations.len() > MAX_OPERATIONS {
        let message = format!("a JSON patch may have at most {MAX_OPERATIONS} operations");
        return Err(PatchError::malformed(message));
    }
    let (mut result, mut copied, mut shifted) = (document.clone(), 0, 0);
    for operation in operations {
        let parsed = PatchOperation::deserialize(strict(&result, operation));
        let parsed = parsed.map_err(|error| {
            let message = format!("malformed JSON patch operation {operation}: {error}");
            PatchError::malformed(excerpt(&message))
        })?;
        shifted += shifts(&result, &parsed);
        if shifted > MAX_SHIFTED_ITEMS {
            return Err(PatchError::inapplicable(format!(
                "a JSON patch may shift at most {MAX_SHIFTED_ITEMS} list items: replace the list"
            )));
        }
        run(&mut result, &parsed, &mut copied)?;
    }
    Ok(result)
}

/// The operation of the RFC that Kubernetes takes this one for.
fn strict(document: &Value, operation: &Value) -> Value {
    let Some(mut fields) = operation.as_object().cloned() else { return operation.clone() };
    fields.entry("value").or_insert(Value::Null);
    let op = operation["op"].as_str().unwrap_or_default();
    for name in ["from", "path"] {
        let Some(Value::String(path)) = fields.get_mut(name) else { continue };
        // An insertion has one more place to choose from, unless it has removed an item of the same list.
        let is_within = op == "move" && operation["from"].as_str().and_then(parent) == parent(path);
        let inserts = name == "path" && matches!(op, "add" | "copy" | "move") && !is_within;
        *path = from_start(document, path, inserts);
    }
    let container = fields.get("path").and_then(|path| document.pointer(parent(path.as_str()?)?));
    if op == "replace" && container.is_some_and(Value::is_object) {
        fields.insert("op".to_owned(), "add".into());
    }
    Value::Object(fields)
}

fn parent(path: &str) -> Option<&str> {
    Some(path.rsplit_once('/')?.0)
}

/// A path without negative indexes.
fn from_start(document: &Value, path: &str, inserts: bool) -> String {
    let mut steps = path.split('/').peekable();
    let (mut resolved, mut at) = (steps.next().unwrap_or_default().to_owned(), Some(document));
    while let Some(step) = steps.next() {
        let places = at
            .and_then(Value::as_array)
            .map(|items| items.len() + usize::from(inserts && steps.peek().is_none()));
        let back = step.strip_prefix('-').and_then(|back| back.parse::<usize>().ok());
        let index = places.zip(back).and_then(|(places, back)| places.checked_sub(back));
        let step = index.map_or_else(|| format!("/{step}"), |index| format!("/{index}"));
        at = at.and_then(|value| value.pointer(&step));
        resolved.push_str(&step);
    }
    resolved
}

/// How many list items follow those that an operation adds or removes.
fn shifts(document: &Value, operation: &PatchOperation) -> usize {
    let after = |place: &Pointer| {
        let (list, index) = place.as_str().rsplit_once('/')?;
        document.pointer(list)?.as_array()?.len().checked_sub(index.parse().ok()?)
    };
    let places = match operation {
        PatchOperation::Add(add) => [after(&add.path), None],
        PatchOperation::Remove(remove) => [after(&remove.path), None],
        PatchOperation::Copy(copy) => [after(&copy.path), None],
        PatchOperation::Move(moved) => [after(&moved.from), after(&moved.path)],
        PatchOperation::Replace(_) | PatchOperation::Test(_) => [None, None],
    };
    places.into_iter().flatten().sum()
}

fn run(
    document: &mut Value,
    operation: &PatchOperation,
    copied: &mut usize,
) -> Result<(), PatchError> {
    match operation {
        PatchOperation::Test(test) => {
            let found = document.pointer(test.path.as_str()).unwrap_or(&Value::Null);
            if *found != test.value {
                let message =
                    format!("testing value {} {TEST_FAILED}", excerpt(test.path.as_str()));
                return Err(PatchError::inapplicable(message));
            }
            return Ok(());
        }
        PatchOperation::Add(add) => check_levels(&add.path, &add.value)?,
        PatchOperation::Replace(replace) => check_levels(&replace.path, &replace.value)?,
        PatchOperation::Copy(copy) => check_copy(document, &copy.from, &copy.path, copied)?,
        // It counts as a copy, because its levels take as long to check.
        PatchOperation::Move(moved) if moved.path.count() > moved.from.count() => {
            check_copy(document, &moved.from, &moved.path, copied)?;
        }
        PatchOperation::Move(_) | PatchOperation::Remove(_) => {}
    }
    patch_unsafe(document, slice::from_ref(operation)).map_err(|error| refusal(operation, &error))
}

fn check_copy(
    document: &Value,
    from: &Pointer,
    to: &Pointer,
    copied: &mut usize,
) -> Result<(), PatchError> {
    // The operation itself reports a missing value.
    let Some(value) = document.pointer(from.as_str()) else { return Ok(()) };
    *copied += value.to_string().len();
    if *copied > MAX_COPIED_BYTES {
        let message = format!("copies may add at most {MAX_COPIED_BYTES} bytes");
        return Err(PatchError::inapplicable(message));
    }
    check_levels(to, value)
}

/// Fails if a value at this place would give the document too many levels.
fn check_levels(place: &Pointer, value: &Value) -> Result<(), PatchError> {
    if is_within(value, MAX_LEVELS.saturating_sub(place.count())) {
        return Ok(());
    }
    let message = format!("the result must not be nested more than {MAX_LEVELS} levels deep");
    Err(PatchError::inapplicable(message))
}

fn refusal(operation: &PatchOperation, error: &json_patch::PatchError) -> PatchError {
    let path = match (&error.kind, operation) {
        (PatchErrorKind::CannotMoveInsideItself, _) => {
            return PatchError::malformed("a value cannot be moved into itself");
        }
        (
            PatchErrorKind::InvalidFromPointer,
            PatchOperation::Move(MoveOperation { from, .. })
            | PatchOperation::Copy(CopyOperation { from, .. }),
        ) => from,
        _ => &error.path,
    };
    let path = excerpt(path.as_str());
    PatchError::inapplicable(format!("the path {path} does not exist: missing value"))
}
