//! Finds unknown fields where strict decoding cannot: serde buffers the content of tagged and untagged enums and of
//! flattened fields, and drops what is left over.

use super::{Codec, Fields};
use crate::{Error, FieldError, KindInfo, Object};
use serde_json::{Value, json};

/// Each suspect costs one decoding of the object.
const MAX_SUSPECTS: usize = 16;

#[derive(Clone, Copy)]
enum Step<'a> {
    Field(&'a str),
    Item(usize),
}

/// Refuses a field that the type of the kind ignores, unless `old` has one of that name: a newer release may know it.
pub(crate) fn refuse_ignored(
    info: &KindInfo,
    object: &Object,
    old: Option<&Object>,
) -> Result<(), Error> {
    let is_open = info.custom.as_ref().is_some_and(|it| it.has_untyped_parts);
    let Some(codec) = is_open.then(|| Codec::registered(info)).flatten() else { return Ok(()) };
    let Ok(meaning) = codec.meaning(object) else { return Ok(()) };
    let mut suspects = Vec::new();
    not_written_back(&object.body, &meaning, &mut Vec::new(), &mut suspects);
    for (path, name) in suspects {
        let mut probe = Value::Object(object.body.clone());
        let mut text = String::new();
        let parent = path.iter().fold(&mut probe, |value, step| match *step {
            Step::Field(name) => {
                text.extend([name, "."]);
                &mut value[name]
            }
            Step::Item(at) => {
                text = format!("{}[{at}].", text.trim_end_matches('.'));
                &mut value[at]
            }
        });
        // A field that is read, but omitted when it is written, would not take this without effect.
        parent[name] = json!([[], true, "?"]);
        let Value::Object(probe) = probe else { continue };
        if codec.meaning(&object.with_body(probe)).is_ok_and(|it| it == meaning)
            && !old.is_some_and(|old| {
                old.body.contains_key(name) || old.body.values().any(|it| has_field(it, name))
            })
        {
            return Err(Error::invalid(object, vec![FieldError::unknown(text + name, name, &[])]));
        }
    }
    Ok(())
}

type Suspects<'a> = Vec<(Vec<Step<'a>>, &'a str)>;

fn not_written_back<'a>(
    given: &'a Fields,
    written: &Fields,
    path: &mut Vec<Step<'a>>,
    found: &mut Suspects<'a>,
) {
    for (name, given) in given {
        match written.get(name) {
            Some(written) => descend(Step::Field(name), given, written, path, found),
            None if given.is_null() || found.len() == MAX_SUSPECTS => {}
            None => found.push((path.clone(), name)),
        }
    }
}

fn descend<'a>(
    step: Step<'a>,
    given: &'a Value,
    written: &Value,
    path: &mut Vec<Step<'a>>,
    found: &mut Suspects<'a>,
) {
    path.push(step);
    match (given, written) {
        (Value::Object(given), Value::Object(written)) => {
            not_written_back(given, written, path, found);
        }
        (Value::Array(given), Value::Array(written)) => {
            for (at, (given, written)) in given.iter().zip(written).enumerate() {
                descend(Step::Item(at), given, written, path, found);
            }
        }
        _ => {}
    }
    path.pop();
}

/// Whether a value has a field of this name, at any depth.
pub(crate) fn has_field(value: &Value, name: &str) -> bool {
    match value {
        Value::Object(fields) => {
            fields.contains_key(name) || fields.values().any(|it| has_field(it, name))
        }
        Value::Array(items) => items.iter().any(|it| has_field(it, name)),
        _ => false,
    }
}
