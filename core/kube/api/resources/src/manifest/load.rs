//! Writes the objects of a manifest, document by document.

use super::parse::{line_described, refuse};
use super::{Document, Fault, ManifestError, parse};
use crate::{Action, Applied, Error, Object, Objects};

/// Writes the documents in order, each with [`Objects::client_side_apply`], and stops at the first that is refused.
/// Nothing of that one is written; the documents before it stay, and the error lists them.
///
/// # Errors
/// Names file, document, line, path and reason. A file without objects is refused, too.
pub async fn load(
    objects: &Objects,
    file: &str,
    text: &str,
) -> Result<Vec<Applied>, ManifestError> {
    each(objects, file, text, Write::Apply).await
}

/// Like [`load`], with a namespace for the namespaced objects that have none: `kubectl --namespace`.
///
/// # Errors
/// Names file, document, line, path and reason.
pub async fn load_in(
    objects: &Objects,
    namespace: &str,
    file: &str,
    text: &str,
) -> Result<Vec<Applied>, ManifestError> {
    each(objects, file, text, Write::ApplyIn(namespace)).await
}

/// Like [`load`], but refuses objects that exist already.
///
/// # Errors
/// Names file, document, line, path and reason.
pub async fn create(
    objects: &Objects,
    file: &str,
    text: &str,
) -> Result<Vec<Applied>, ManifestError> {
    each(objects, file, text, Write::Create).await
}

/// What to do with each document. This is not a closure, because its future would not be `Send`.
#[derive(Clone, Copy, Debug)]
enum Write<'n> {
    Apply,
    /// With a namespace for objects that name none.
    ApplyIn(&'n str),
    Create,
}

impl Write<'_> {
    async fn run(self, objects: &Objects, object: Object) -> Result<Applied, Error> {
        if matches!(self, Self::Apply) {
            return objects.client_side_apply(object).await;
        }
        let objects = objects.for_object(&object).await?;
        if let Self::ApplyIn(namespace) = self {
            return objects.client_side_apply(within(&objects, namespace, object)).await;
        }
        let object = objects.create(object).await?;
        Ok(Applied { object, action: Action::Created })
    }
}

async fn each(
    objects: &Objects,
    file: &str,
    text: &str,
    write: Write<'_>,
) -> Result<Vec<Applied>, ManifestError> {
    let mut applied = Vec::new();
    for document in parse(file, text) {
        let outcome = match document {
            Ok(Document { object, index, line, item }) => {
                let written = write.run(objects, object).await;
                written.map_err(|error| {
                    let line = line_described(text, index, &error.to_string()).unwrap_or(line);
                    refuse(file, index, line, Fault::Refused { item, error })
                })
            }
            Err(error) => Err(error),
        };
        match outcome {
            Ok(one) => applied.push(one),
            Err(error) => return Err(ManifestError { applied, ..error }),
        }
    }
    if applied.is_empty() {
        let action = if matches!(write, Write::Create) { "create" } else { "apply" };
        return Err(refuse(file, 0, 0, Fault::NoObjects { action }));
    }
    Ok(applied)
}

/// The object in the namespace, unless it has one or its kind is cluster-scoped. An unknown kind is
/// refused later.
fn within(objects: &Objects, namespace: &str, mut object: Object) -> Object {
    let kind = objects.registry().resolve_converted(&object);
    if object.metadata.namespace.is_none() && kind.is_ok_and(|kind| kind.namespaced) {
        object.metadata.namespace = Some(namespace.to_owned());
    }
    object
}
