//! The columns and cells of tables.

use crate::protocol::request::Query;
use crate::protocol::response::Failure;
use quorate_resources::custom::PathColumn;
use quorate_resources::{Column, KindInfo, Object};
use serde_json::{Value, json};

/// The column with the object's name.
const NAME: &Column =
    &Column { format: "name", ..Column::new("Name", |object, _| json!(object.metadata.name)) };

/// The default columns besides the name.
const PLAIN: &[Column] = &[Column {
    kind: "date",
    ..Column::new("Created At", |object, _| json!(object.metadata.creation_timestamp))
}];

/// What each row contains besides its cells.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Include {
    Nothing,
    Metadata,
    Object,
}

impl Include {
    pub(crate) fn parse(query: &Query) -> Result<Self, Failure> {
        match query.text("includeObject") {
            None | Some("Metadata") => Ok(Self::Metadata),
            Some("None") => Ok(Self::Nothing),
            Some("Object") => Ok(Self::Object),
            Some(text) => {
                Err(Failure::parameter("includeObject", text, "must be None, Metadata or Object"))
            }
        }
    }
}

/// The columns of a kind without columns in its schema. They begin with the name, unless one of them shows it.
fn columns(info: &KindInfo) -> impl Iterator<Item = &'static Column> {
    let own = if info.columns.is_empty() { PLAIN } else { info.columns };
    let is_name =
        |column: &Column| column.format == "name" || column.name.eq_ignore_ascii_case("name");
    (!own.iter().any(is_name)).then_some(NAME).into_iter().chain(own)
}

/// The columns of a CustomResourceDefinition.
fn own(info: &KindInfo) -> Option<&[PathColumn]> {
    let columns = &info.custom.as_ref()?.columns;
    (!columns.is_empty()).then_some(columns)
}

/// The columns of a kind as tables describe them.
pub(crate) fn definitions(info: &KindInfo) -> Vec<Value> {
    if let Some(columns) = own(info) {
        let of = |column: &PathColumn| {
            json!({
                "name": column.name, "type": column.kind, "format": column.format,
                "description": column.description, "priority": column.priority,
            })
        };
        return columns.iter().map(of).collect();
    }
    let of = |column: &Column| {
        json!({
            "name": column.name, "type": column.kind, "format": column.format,
            "description": column.description, "priority": column.priority,
        })
    };
    columns(info).map(of).collect()
}

/// The cells of an object. `now` is in seconds since the Unix epoch.
pub(crate) fn cells(info: &KindInfo, object: &Object, now: i64) -> Vec<Value> {
    match own(info) {
        Some(columns) => columns.iter().map(|it| it.cell(object, now)).collect(),
        None => columns(info).map(|it| (it.cell)(object, now)).collect(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn own_columns_follow_the_name() {
        const SIZE: Column = Column::new("Size", |_, _| json!(3));
        let headings = |columns| {
            let info = KindInfo { columns, ..KindInfo::of::<quorate_kinds::ConfigMap>() };
            Value::from_iter(definitions(&info).iter().map(|column| column["name"].clone()))
        };
        assert_eq!(headings(&[SIZE]), json!(["Name", "Size"]));
        assert_eq!(headings(const { &[SIZE, *NAME] }), json!(["Size", "Name"]));
        assert_eq!(headings(&[]), json!(["Name", "Created At"]));
    }

    #[test]
    fn built_in_kinds_have_only_their_own_columns() {
        for info in quorate_kinds::registry().kinds().filter(|info| !info.columns.is_empty()) {
            assert_eq!(columns(info).count(), info.columns.len(), "{}", info.kind);
        }
    }
}
