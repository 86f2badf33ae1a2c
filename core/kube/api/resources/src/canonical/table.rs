//! The types of the built-in kinds, as `messages.txt` lists them. Their canonical JSON and their protobuf encoding
//! both follow from it.

use serde_json::Value;
use std::collections::HashMap;
use std::sync::LazyLock;

/// A struct of Kubernetes' API.
#[derive(Debug, Default)]
#[non_exhaustive]
pub struct Message {
    /// Package and name: `core.v1.Pod`.
    pub name: &'static str,
    /// The fields, ordered by number.
    pub fields: Vec<Field>,
    /// Whether its JSON is that of one of its fields, as `items` in a schema is a schema or a list of them.
    pub is_union: bool,
    /// The fields of its JSON, which include those of inlined messages, ordered by name.
    pub(crate) members: Vec<Field>,
    /// The members that are always present.
    pub(super) constant: Vec<Field>,
}

/// A field of a message.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct Field {
    /// The number in protobuf.
    pub number: u32,
    /// The name in JSON.
    pub name: &'static str,
    /// When it appears in JSON.
    pub presence: Presence,
    /// How many values it has.
    pub shape: Shape,
    /// The type of its values.
    pub kind: FieldType,
}

/// When a field appears in JSON.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Presence {
    /// Unless it is zero or empty.
    OmitEmpty,
    /// If it is given, even as zero.
    Optional,
    /// Always; as zero if it is not given.
    Always,
    /// Always; as null if it is not given, or is a list without items.
    Nullable,
    /// Its fields stand in the parent.
    Inline,
}

/// How many values a field has.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Shape {
    /// One.
    One,
    /// A list.
    List,
    /// A map with text keys.
    Map,
}

/// The type of a field's values.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FieldType {
    /// A string.
    Text,
    /// A boolean.
    Bool,
    /// An integer.
    Integer,
    /// Bytes, as base64 in JSON.
    Bytes,
    /// A floating-point number.
    Double,
    /// A time in whole seconds.
    Time,
    /// A time in microseconds.
    MicroTime,
    /// A quantity.
    Quantity,
    /// An integer or a string.
    IntOrString,
    /// Any JSON.
    Json,
    /// A list of strings within a map.
    Texts,
    /// A message.
    Message(MessageId),
}

/// A reference to a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MessageId(usize);

struct Table {
    /// Ordered by name.
    messages: Vec<Message>,
    /// The messages by API version and by their name within its package.
    kinds: HashMap<(&'static str, &'static str), MessageId>,
}

static TABLE: LazyLock<Table> = LazyLock::new(|| parse(include_str!("messages.txt")));

/// The message of a built-in kind.
#[must_use]
pub fn of_kind(api_version: &str, kind: &str) -> Option<&'static Message> {
    Some(TABLE.kinds.get(&(api_version, kind))?.get())
}

pub(crate) fn messages() -> &'static [Message] {
    &TABLE.messages
}

impl MessageId {
    /// The message.
    #[must_use]
    pub fn get(self) -> &'static Message {
        &TABLE.messages[self.0]
    }
}

impl Message {
    /// The field with a protobuf number.
    #[must_use]
    pub fn numbered(&self, number: u64) -> Option<&Field> {
        let at = self.fields.binary_search_by_key(&number, |field| field.number.into()).ok()?;
        Some(&self.fields[at])
    }

    /// The field with a JSON name.
    #[must_use]
    pub fn member(&self, name: &str) -> Option<&Field> {
        // Faster than a binary search: there are few, and most differ in their length.
        self.members.iter().find(|field| field.name == name)
    }

    /// The field of a union that a value stands for.
    #[must_use]
    pub fn variant(&self, value: &Value) -> Option<&Field> {
        self.fields.iter().find(|field| match (field.shape, field.kind) {
            (Shape::List, _) => value.is_array(),
            (_, FieldType::Bool) => value.is_boolean(),
            _ => value.is_object(),
        })
    }
}

impl Field {
    /// Whether JSON leaves out this value because it is zero. Lists and maps are not considered.
    #[must_use]
    pub fn omits(&self, value: &Value) -> bool {
        self.presence == Presence::OmitEmpty
            && self.shape == Shape::One
            && match self.kind {
                FieldType::Text | FieldType::Bytes => value == "",
                FieldType::Bool => *value == false,
                FieldType::Integer => *value == 0,
                _ => false,
            }
    }
}

fn parse(text: &'static str) -> Table {
    let mut packages = Vec::new();
    let mut listed: Vec<(&str, Vec<&str>)> = Vec::new();
    for line in text.lines().filter(|line| !line.starts_with('#')) {
        match (line.strip_prefix("= "), line.strip_prefix("  "), listed.last_mut()) {
            (Some(package), _, _) => packages.extend(package.split_once(' ')),
            (_, Some(fields), Some((_, all))) => all.extend(fields.split_terminator(',')),
            _ => listed.push((line, Vec::new())),
        }
    }
    listed.sort_by_key(|(head, _)| *head);
    let names: Vec<&str> = listed.iter().map(|(head, _)| head.trim_end_matches(" |")).collect();
    let message = |((head, fields), name): (&(&str, Vec<&'static str>), &&'static str)| {
        let parsed = |text: &&'static str| field(text, &names).expect("the table is well-formed");
        let fields = fields.iter().map(parsed).collect();
        Message { name, fields, is_union: head.ends_with('|'), ..Message::default() }
    };
    let mut messages: Vec<Message> = listed.iter().zip(&names).map(message).collect();
    for at in 0..messages.len() {
        let mut members = members(&messages, at);
        members.sort_by_key(|field| field.name);
        let is_constant =
            |field: &&Field| matches!(field.presence, Presence::Always | Presence::Nullable);
        messages[at].constant = members.iter().filter(is_constant).copied().collect();
        messages[at].members = members;
    }
    let within = |(version, package): (&'static str, &'static str)| {
        let kind = move |(at, name): (usize, &&'static str)| {
            Some(((version, name.strip_prefix(package)?.strip_prefix('.')?), MessageId(at)))
        };
        names.iter().enumerate().filter_map(kind)
    };
    let kinds = packages.into_iter().flat_map(within).collect();
    Table { messages, kinds }
}

fn members(messages: &[Message], at: usize) -> Vec<Field> {
    let expanded = |field: &Field| match (field.presence, field.kind) {
        (Presence::Inline, FieldType::Message(inner)) => members(messages, inner.0),
        _ => vec![*field],
    };
    messages[at].fields.iter().flat_map(expanded).collect()
}

fn field(text: &'static str, messages: &[&str]) -> Option<Field> {
    let mut parts = text.split_whitespace();
    let (number, name, kind) = (parts.next()?.parse().ok()?, parts.next()?, parts.next()?);
    let presence = match name.chars().last()? {
        '?' => Presence::Optional,
        '!' => Presence::Always,
        '~' => Presence::Nullable,
        '+' => Presence::Inline,
        _ => Presence::OmitEmpty,
    };
    let shape = match kind.chars().last()? {
        '}' => Shape::Map,
        '*' => Shape::List,
        _ => Shape::One,
    };
    let kind = match kind.trim_matches(['{', '}', '*']) {
        "string" => FieldType::Text,
        "bool" => FieldType::Bool,
        "int" => FieldType::Integer,
        "bytes" => FieldType::Bytes,
        "double" => FieldType::Double,
        "time" => FieldType::Time,
        "microtime" => FieldType::MicroTime,
        "quantity" => FieldType::Quantity,
        "intorstring" => FieldType::IntOrString,
        "json" => FieldType::Json,
        "strings" => FieldType::Texts,
        name => FieldType::Message(MessageId(messages.binary_search(&name).ok()?)),
    };
    Some(Field { number, name: name.trim_end_matches(['?', '!', '~']), presence, shape, kind })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_and_names_are_unique_within_a_message() {
        assert!(TABLE.messages.len() > 500);
        for message in &TABLE.messages {
            assert!(message.fields.is_sorted_by(|a, b| a.number < b.number), "{}", message.name);
            assert!(message.members.is_sorted_by(|a, b| a.name < b.name), "{}", message.name);
        }
    }

    #[test]
    fn only_the_groups_of_kubernetes_have_messages() {
        assert_eq!(of_kind("apps/v1", "Deployment").unwrap().name, "apps.v1.Deployment");
        assert!(of_kind("apps.example.com/v1", "Deployment").is_none());
    }
}
