//! A change as it was requested. Preparing it uses up its object, and is rarely repeated: so the object is moved out,
//! and only its JSON is kept, which takes one allocation where a copy takes hundreds.

use super::Change;
use crate::object::storage;
use crate::{Error, Object};

#[derive(Debug)]
pub(super) struct Requested {
    change: Change,
    /// Stands for the object of the change once that was taken.
    json: Option<Vec<u8>>,
}

impl Requested {
    pub(super) fn new(change: Change) -> Self {
        Self { change, json: None }
    }

    /// Returns the same change each time.
    pub(super) fn change(&mut self) -> Result<Change, Error> {
        let malformed = |error: serde_json::Error| Error::Malformed {
            what: "the object of a change".to_owned(),
            message: error.to_string(),
        };
        let object = match (&self.json, self.change.object_mut()) {
            (Some(json), _) => serde_json::from_slice(json).map_err(malformed)?,
            (None, Some(object)) if storage::round_trips(object) => {
                self.json = Some(storage::to_json(object).map_err(malformed)?);
                std::mem::take(object)
            }
            _ => return Ok(self.change.clone()),
        };
        Ok(self.with(object))
    }

    /// The change, for a caller that will not ask again.
    pub(super) fn take(&mut self) -> Change {
        let object = self.change.object_mut().map(std::mem::take);
        self.with(object.unwrap_or_default())
    }

    fn with(&self, object: Object) -> Change {
        let mut change = self.change.clone();
        if let Some(taken) = change.object_mut() {
            *taken = object;
        }
        change
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Revision, Uid};
    use serde_json::json;

    #[test]
    fn a_repeated_change_is_the_same() {
        let edits: [fn(&mut Object); 6] = [
            |it| it.metadata.resource_version = Some(Revision(7)),
            |it| it.metadata.namespace = Some(String::new()),
            |it| it.metadata.uid = Some(Uid::from_stored("")),
            |it| drop(it.metadata.other.insert("name".into(), json!(1))),
            |it| drop(it.body.insert("kind".into(), json!("B"))),
            |it| it.kind.clear(),
        ];
        for edit in edits {
            let old =
                json!({ "apiVersion": "v1", "kind": "A", "spec": { "a": [null, 1.5, "\n"] } });
            let old = Object::from_value(old).unwrap();
            let mut object = old.clone();
            edit(&mut object);
            let change = Change::Update { object, old: Some(old.into()) };
            let mut requested = Requested::new(change.clone());
            for _ in 0..3 {
                assert_eq!(requested.change().unwrap(), change);
            }
        }
    }
}
