//! Objects within objects (`x-kubernetes-embedded-resource`).

use super::{SchemaValidator, child};
use crate::FieldReason;
use quorate_types::name::{self, NameError};
use serde_json::Value;

impl SchemaValidator<'_> {
    pub(super) fn embedded(&mut self, object: &Value, path: &str) {
        for field in ["apiVersion", "kind"].into_iter().filter(|it| object.get(it).is_none()) {
            self.fault(&child(path, field), FieldReason::Required, "must be set");
        }
        let mut check = |field: &str, checked: Result<(), NameError>| {
            if let Err(error) = checked {
                self.invalid(&child(path, field), error.to_string());
            }
        };
        if let Some(value) = object.get("apiVersion") {
            let text = value.as_str().unwrap_or_default();
            if text.is_empty() || text.matches('/').count() > 1 {
                let rule = "must be a version, or a group and a version";
                check("apiVersion", Err(NameError::Form { value: text.to_owned(), rule }));
            }
        }
        if let Some(kind) = object.get("kind").map(|kind| kind.as_str().unwrap_or_default()) {
            check("kind", name::check_dns_1035_label(&kind.to_lowercase()));
        }
        let metadata = &object["metadata"];
        let text = |field: &str| metadata[field].as_str().filter(|text| !text.is_empty());
        let form = text("name").map(name::check_path_segment);
        check(
            "metadata.name",
            form.filter(|it| matches!(it, Err(NameError::Form { .. }))).unwrap_or(Ok(())),
        );
        check("metadata.namespace", text("namespace").map_or(Ok(()), name::check_dns_label));
        for (key, value) in metadata["labels"].as_object().into_iter().flatten() {
            check("metadata.labels", name::check_label_key(key));
            check("metadata.labels", name::check_label_value(value.as_str().unwrap_or_default()));
        }
        for (key, _) in metadata["annotations"].as_object().into_iter().flatten() {
            check("metadata.annotations", name::check_label_key(&key.to_lowercase()));
        }
    }
}
