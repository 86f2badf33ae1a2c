//! Tells the nulls that are values, such as one in a `Value` or a `None` in a map, from those that stand for a missing field.
//!
//! The type decides: a null is a value if the type accepts it, and reads something else without it. Items of lists always stay.

use super::{Codec, Fields};
use crate::kind::evolution::difference;
use crate::schema::drop_nulls;
use crate::{FieldError, FieldReason, KindInfo, Object, field};
use serde_json::Value;

/// How many nulls of an object are tried one by one. Each trial decodes the whole object.
const MAX_TRIALS: usize = 32;

/// Whether a field is null, at any depth.
pub(crate) fn has_nulls(fields: &Fields) -> bool {
    fields.values().any(|value| value.is_null() || contains_nulls(value))
}

fn contains_nulls(value: &Value) -> bool {
    match value {
        Value::Object(fields) => has_nulls(fields),
        Value::Array(items) => items.iter().any(contains_nulls),
        _ => false,
    }
}

/// Removes the nulls that are no values; without a codec, all. The object may lack the defaults of its kind.
pub(crate) fn drop_meaningless_nulls(
    codec: Option<Codec>,
    info: Option<&KindInfo>,
    object: &mut Object,
) {
    if has_nulls(&object.body) {
        let needed = |codec: Codec| {
            let (accepted, meaning) = codec.accepted(info, object)?;
            Some(codec.with_needed_nulls(accepted, &meaning))
        };
        let model = codec.and_then(needed).unwrap_or_default();
        retain_nulls(&mut object.body, &model);
    }
}

/// Removes the nulls that the model does not have in the same place.
pub(crate) fn retain_nulls(fields: &mut Fields, model: &Fields) {
    retain(fields, [Some(model), None], &mut |[model, _]| model.is_some_and(Value::is_null));
}

/// Adds the nulls of the model that a merge took for deletions.
pub(crate) fn restore_nulls(fields: &mut Fields, model: &Fields) {
    for (name, model) in model {
        match (fields.get_mut(name), model) {
            (None, Value::Null) => drop(fields.insert(name.clone(), Value::Null)),
            (Some(Value::Object(fields)), Value::Object(model)) => restore_nulls(fields, model),
            _ => {}
        }
    }
}

impl Codec {
    /// Fails if the kind's schema would remove a null that is a value.
    pub(crate) fn check_nulls(self, info: &KindInfo, object: &Object) -> Result<(), FieldError> {
        let Some(custom) = info.custom.as_ref().filter(|_| has_nulls(&object.body)) else {
            return Ok(());
        };
        let Ok(meant) = self.meaning(object) else { return Ok(()) };
        let mut pruned = object.with_body(object.body.clone());
        custom.drop_nulls(&mut pruned);
        match difference("", &meant, &self.meaning(&pruned)?) {
            Some(path) => Err(FieldError::invalid(
                path,
                "null would be lost: the schema is not nullable there",
            )),
            None => Ok(()),
        }
    }

    /// A copy with defaults and without the nulls that the type refuses, and its meaning.
    fn accepted(self, info: Option<&KindInfo>, object: &Object) -> Option<(Object, Fields)> {
        let (mut copy, mut unfilled) = (object.with_body(object.body.clone()), info);
        for trial in 0..MAX_TRIALS {
            if trial == MAX_TRIALS / 2 {
                // There are too many to find one by one; the schema knows those outside of enums.
                info.iter()
                    .flat_map(|info| &info.custom)
                    .for_each(|custom| custom.drop_nulls(&mut copy));
            }
            info.iter().flat_map(|info| &info.custom).for_each(|custom| custom.fill(&mut copy));
            let fault = match self.meaning(&copy) {
                Ok(meaning) => return Some((copy, meaning)),
                Err(fault) => fault,
            };
            if fault.reason == FieldReason::Required {
                unfilled.take()?.fill_unchecked(&mut copy);
            } else if drop_at(&mut copy.body, "", &fault.path) {
                unfilled = info;
            } else {
                return None;
            }
        }
        None
    }

    /// The body with as few nulls as keep its meaning.
    fn with_needed_nulls(self, mut object: Object, meaning: &Fields) -> Fields {
        let edited = |object: &Object, guides: [Option<&Fields>; 2], keep: Keep<'_>| {
            let mut copy = object.with_body(object.body.clone());
            retain(&mut copy.body, guides, keep);
            copy
        };
        let is_same = |object: &Object| self.meaning(object).is_ok_and(|it| it == *meaning);
        if let Ok(bare) = self.meaning(&edited(&object, [None; 2], &mut |_| false)) {
            let sparse = edited(&object, [Some(meaning), Some(&bare)], &mut |[with, without]| {
                with != without
            });
            if bare == *meaning || is_same(&sparse) {
                return sparse.body;
            }
        }
        // The type requires some of them.
        let mut needed = 0;
        for _ in 0..MAX_TRIALS {
            let mut numbers = 0..;
            let trial = edited(&object, [None; 2], &mut |_| numbers.next() != Some(needed));
            if trial.body == object.body {
                break;
            }
            if is_same(&trial) { object = trial } else { needed += 1 }
        }
        object.body
    }
}

/// Decides about a null, given what two other values have in its place.
type Keep<'k> = &'k mut dyn FnMut([Option<&Value>; 2]) -> bool;

fn retain(fields: &mut Fields, guides: [Option<&Fields>; 2], keep: Keep<'_>) {
    fields.retain(|name, value| {
        let guides = guides.map(|guide| guide?.get(name));
        retain_within(value, guides, keep);
        !value.is_null() || keep(guides)
    });
}

fn retain_within(value: &mut Value, guides: [Option<&Value>; 2], keep: Keep<'_>) {
    match value {
        Value::Object(fields) => retain(fields, guides.map(|guide| guide?.as_object()), keep),
        Value::Array(items) => {
            for (at, item) in items.iter_mut().enumerate() {
                retain_within(item, guides.map(|guide| guide?.get(at)), keep);
            }
        }
        _ => {}
    }
}

/// Removes the nulls at and below the path of a fault, and returns whether there were any.
fn drop_at(fields: &mut Fields, path: &str, fault: &str) -> bool {
    let mut is_dropped = false;
    fields.retain(|name, value| {
        let path = if path.is_empty() { name.clone() } else { field::child(path, name) };
        let goes = value.is_null() && path == fault;
        is_dropped |= goes || drop_within(value, &path, fault);
        !goes
    });
    is_dropped
}

fn drop_within(value: &mut Value, path: &str, fault: &str) -> bool {
    match value {
        _ if !fault.starts_with(path) || !contains_nulls(value) => false,
        _ if path == fault => {
            drop_nulls(value);
            true
        }
        Value::Object(fields) => drop_at(fields, path, fault),
        Value::Array(items) => items
            .iter_mut()
            .enumerate()
            .any(|(at, item)| drop_within(item, &field::item(path, at), fault)),
        _ => false,
    }
}
