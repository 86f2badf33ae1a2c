//! Label and field selectors of requests.

use crate::protocol::request::{Query, Target};
use crate::protocol::response::Failure;
use crate::protocol::served_version::ServedVersion;
use quorate_resources::{Error, Excerpt, KindInfo, Object, Selector, decode_unmanaged};
use quorate_store::KeyValue;
use quorate_types::Requirement as LabelRequirement;
use serde_json::Value;

const NODE_NAME: &str = "spec.nodeName";

/// The selectable fields of pods, which change more often than all other objects.
const OF_PODS: Excerpt = {
    use Excerpt::{Fields, Whole};
    const SPEC: Excerpt = Fields(&[
        ("nodeName", Whole),
        ("restartPolicy", Whole),
        ("schedulerName", Whole),
        ("serviceAccountName", Whole),
        ("hostNetwork", Whole),
    ]);
    const STATUS: Excerpt =
        Fields(&[("phase", Whole), ("podIP", Whole), ("nominatedNodeName", Whole)]);
    Fields(&[("spec", SPEC), ("status", STATUS)])
};

/// Decodes as much of a stored object as selectors need.
pub(crate) fn selectable(info: &KindInfo, kv: &KeyValue) -> Result<Object, Error> {
    if !info.is_built_in() || info.custom.is_some() {
        return info.decode_stored(kv);
    }
    match info.kind.as_str() {
        "Pod" => decode_unmanaged(kv, OF_PODS),
        _ if info.selectable.is_empty() => decode_unmanaged(kv, Excerpt::Nothing),
        _ => decode_unmanaged(kv, Excerpt::Whole),
    }
}

/// The fields that selectors may name, in any version of a kind.
pub(crate) fn selectable_fields(info: &KindInfo) -> impl Iterator<Item = &str> {
    let defined = info.custom.iter().flat_map(|custom| {
        custom.selectable.iter().chain(custom.versions.iter().flat_map(|it| &it.selectable))
    });
    let common: &[&str] = &["metadata.name", "metadata.namespace"];
    common.iter().chain(info.selectable).copied().chain(defined.map(String::as_str))
}

/// The labels and the selectable fields of an object, in little memory.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Attributes {
    labels: Box<[[Box<str>; 2]]>,
    /// In the order of [`selectable_fields`].
    fields: Box<[Box<str>]>,
}

impl Attributes {
    pub(crate) fn of(info: &KindInfo, object: &Object) -> Self {
        let labels = object.metadata.labels.iter();
        Self {
            labels: labels
                .map(|(name, value)| [name, value].map(|it| Box::from(it.as_str())))
                .collect(),
            fields: selectable_fields(info)
                .map(|path| field(object, path).into_boxed_str())
                .collect(),
        }
    }

    pub(crate) fn labels(&self) -> impl Iterator<Item = (&str, &str)> {
        self.labels.iter().map(|[name, value]| (&**name, &**value))
    }

    pub(crate) fn field(&self, info: &KindInfo, path: &str) -> &str {
        let found = selectable_fields(info).zip(&self.fields).find(|(own, _)| *own == path);
        found.map_or("", |(_, value)| value)
    }
}

/// What selectors look at.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Attribute {
    Field(String),
    Label(String),
}

impl Attribute {
    pub(crate) fn of(&self, object: &Object) -> Option<String> {
        match self {
            Self::Field(path) => Some(field(object, path)),
            Self::Label(name) => object.metadata.labels.get(name).cloned(),
        }
    }
}

/// Which objects a request selects.
#[derive(Clone, Debug, Default)]
pub(crate) struct Selection {
    labels: Selector,
    fields: Box<[Requirement]>,
    /// Requirements for fields that objects may have only after a webhook has converted them.
    converted: Box<[Requirement]>,
}

#[derive(Clone, Debug)]
struct Requirement {
    field: String,
    value: String,
    equal: bool,
}

impl Requirement {
    fn holds(&self, object: &Object) -> bool {
        (field(object, &self.field) == self.value) == self.equal
    }

    fn is_name(&self) -> bool {
        self.equal && self.field == "metadata.name"
    }
}

impl Selection {
    pub(crate) fn parse(query: &Query, info: &KindInfo) -> Result<Self, Failure> {
        Self::in_version(query, info, None)
    }

    /// The selection of a request for objects, whose fields have the names of the requested version.
    pub(crate) fn of(query: &Query, target: &Target<'_>) -> Result<Self, Failure> {
        Self::in_version(query, target.info, target.served_version.as_ref())
    }

    fn in_version(
        query: &Query,
        info: &KindInfo,
        served_version: Option<&ServedVersion>,
    ) -> Result<Self, Failure> {
        let text = query.text("labelSelector").unwrap_or_default();
        let labels = Selector::parse(text)
            .map_err(|error| Failure::bad(format!("unable to parse requirement: {error}")))?;
        let mut fields = fields(query.text("fieldSelector").unwrap_or_default())?;
        let mut versions = info.custom.iter().flat_map(|custom| &custom.versions);
        let version = served_version.and_then(|it| versions.find(|own| own.name == it.version));
        let is_selectable = |field: &String| match version.filter(|_| info.keeps_nulls()) {
            Some(version) => version.selectable.contains(field),
            None => info.is_selectable(field),
        };
        for Requirement { field, .. } in &mut fields {
            if let Some(served_version) = served_version {
                served_version.to_stored_path(field);
            }
            let common = matches!(field.as_str(), "metadata.name" | "metadata.namespace");
            if !common && !is_selectable(field) {
                let message = format!("field label not supported: {field}");
                return Err(Failure::BadRequest(message));
            }
        }
        let has_webhook = info.custom.as_ref().is_some_and(|custom| custom.conversion.is_some());
        let is_converted = |it: &Requirement| has_webhook && !it.field.starts_with("metadata.");
        let (converted, fields): (Vec<_>, _) = fields.into_iter().partition(is_converted);
        Ok(Self { labels, fields: fields.into(), converted: converted.into() })
    }

    pub(crate) fn with_name(self, name: &str) -> Self {
        self.with_field("metadata.name", name)
    }

    /// Also requires a value of a selectable field.
    pub(crate) fn with_field(mut self, field: &str, value: &str) -> Self {
        let added = Requirement { field: field.to_owned(), value: value.to_owned(), equal: true };
        self.fields = self.fields.into_iter().chain([added]).collect();
        self
    }

    /// The name, if the selector requires one.
    pub(crate) fn name(&self) -> Option<&str> {
        self.fields.iter().find(|it| it.is_name()).map(|it| it.value.as_str())
    }

    pub(crate) fn labels(&self) -> &Selector {
        &self.labels
    }

    /// The fields that must have one value, each with that value.
    pub(crate) fn equalities(&self) -> impl Iterator<Item = (&str, &str)> {
        self.fields.iter().filter(|it| it.equal).map(|it| (it.field.as_str(), it.value.as_str()))
    }

    /// An attribute and the one value that it must have. Of several, it is the one that is likely to be rarest. Without
    /// `any_field`, it is a label or the name.
    pub(crate) fn required(&self, any_field: bool) -> Option<(Attribute, String)> {
        let equal = self.fields.iter().filter(|it| it.equal && (any_field || it.is_name()));
        let (rare, common): (Vec<_>, Vec<_>) =
            equal.partition(|it| it.is_name() || it.field == NODE_NAME);
        let of_field = |it: &&Requirement| (Attribute::Field(it.field.clone()), it.value.clone());
        let labels = self.labels.requirements().iter().filter_map(|it| match it {
            LabelRequirement::In(name, values) if values.len() == 1 => {
                Some((Attribute::Label(name.clone()), values[0].clone()))
            }
            _ => None,
        });
        rare.iter().map(of_field).chain(labels).chain(common.iter().map(of_field)).next()
    }

    /// The number of requirements.
    pub(crate) fn requirements(&self) -> usize {
        self.labels.requirements().len() + self.fields.len() + self.converted.len()
    }

    /// Removes the required name, if only that object is read anyway.
    pub(crate) fn without_name(&mut self) {
        if let Some(at) = self.fields.iter().position(Requirement::is_name) {
            self.fields = [&self.fields[..at], &self.fields[at + 1..]].concat().into();
        }
    }

    pub(crate) fn is_everything(&self) -> bool {
        self.requirements() == 0
    }

    /// Whether a stored object meets the requirements that need no conversion.
    pub(crate) fn matches(&self, object: &Object) -> bool {
        self.labels.matches_map(&object.metadata.labels)
            && self.fields.iter().all(|it| it.holds(object))
    }

    /// Like [`Selection::matches`], for an object that is not decoded.
    pub(crate) fn matches_attributes(&self, info: &KindInfo, attributes: &Attributes) -> bool {
        let holds = |it: &Requirement| (attributes.field(info, &it.field) == it.value) == it.equal;
        self.fields.iter().all(holds)
            && (self.labels.is_empty() || self.labels.matches(attributes.labels()))
    }

    pub(crate) fn needs_conversion(&self) -> bool {
        !self.converted.is_empty()
    }

    /// Whether an object in the requested version meets the other requirements.
    pub(crate) fn matches_converted(&self, object: &Object) -> bool {
        self.converted.iter().all(|it| it.holds(object))
    }
}

/// The name that the field selector of a request requires, if any.
pub(crate) fn one_name(query: &Query) -> Option<String> {
    let requirements = fields(query.text("fieldSelector")?).ok()?;
    let named = requirements.into_iter().find(Requirement::is_name);
    named.map(|it| it.value).filter(|name| !name.is_empty())
}

/// The value of a field as text. Missing fields are empty, or `false` if they are booleans.
fn field(object: &Object, path: &str) -> String {
    match path {
        "metadata.name" => return object.metadata.name.clone(),
        "metadata.namespace" => return object.metadata.namespace.clone().unwrap_or_default(),
        "source" if object.api_version == "v1" && object.kind == "Event" => {
            // Events from `events.k8s.io` name only their controller.
            let names = ["source.component", "reportingComponent"].map(|it| field(object, it));
            return names.into_iter().find(|name| !name.is_empty()).unwrap_or_default();
        }
        _ => {}
    }
    // Selectors for Jobs have a name of their own for this field.
    let path =
        if path == "status.successful" && object.kind == "Job" { "status.succeeded" } else { path };
    let mut names = path.split('.');
    let top = names.next().and_then(|name| object.body.get(name));
    match top.and_then(|top| names.try_fold(top, |value, name| value.get(name))) {
        Some(Value::String(text)) => text.clone(),
        None | Some(Value::Null) => match path {
            "spec.unschedulable" | "spec.hostNetwork" => "false".to_owned(),
            "status.succeeded" if object.kind == "Job" => "0".to_owned(),
            _ => String::new(),
        },
        Some(other) => other.to_string(),
    }
}

fn fields(text: &str) -> Result<Vec<Requirement>, Failure> {
    let parts = pieces(text).into_iter().filter(|part| !part.is_empty());
    parts.map(|part| requirement(&part)).collect()
}

fn requirement(part: &str) -> Result<Requirement, Failure> {
    let split = |operator: &str, equal: bool| {
        let (field, value) = part.split_once(operator)?;
        let value = value.replace("\\,", ",").replace("\\=", "=").replace("\\\\", "\\");
        Some(Requirement { field: field.trim().to_owned(), value, equal })
    };
    split("!=", false)
        .or_else(|| split("==", true))
        .or_else(|| split("=", true))
        .ok_or_else(|| Failure::bad(format!("invalid selector: {part:?}; can't understand it")))
}

/// Splits at commas that are not escaped.
fn pieces(text: &str) -> Vec<String> {
    let (mut parts, mut part, mut escaped) = (Vec::new(), String::new(), false);
    for c in text.chars() {
        if c == ',' && !escaped {
            parts.push(std::mem::take(&mut part));
            continue;
        }
        escaped = c == '\\' && !escaped;
        part.push(c);
    }
    parts.push(part);
    parts
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_source_of_an_event_is_its_component_or_else_its_controller() {
        for (component, expected) in [("kubelet", "kubelet"), ("", "scheduler")] {
            let event = serde_json::json!({ "apiVersion": "v1", "kind": "Event",
                "source": { "component": component }, "reportingComponent": "scheduler" });
            assert_eq!(field(&Object::from_value(event).unwrap(), "source"), expected);
        }
    }

    #[test]
    fn every_selectable_field_of_a_pod_is_decoded() {
        let registry = quorate_kinds::registry();
        let info = registry.by_name("pods").unwrap();
        for path in info.selectable {
            let (part, name) = path.split_once('.').unwrap();
            let pod = serde_json::json!({ "apiVersion": "v1", "kind": "Pod", "metadata": {}, part: { name: "x" } });
            let kv = KeyValue { value: pod.to_string().into(), ..KeyValue::default() };
            assert_eq!(field(&selectable(info, &kv).unwrap(), path), "x", "{path}");
        }
    }

    #[test]
    fn field_selectors_read_as_clients_write_them() {
        let parsed =
            fields("metadata.name=a,status.phase!=Running,spec.nodeName==,x=a\\,b").unwrap();
        let read: Vec<_> =
            parsed.iter().map(|it| (it.field.as_str(), it.value.as_str(), it.equal)).collect();
        assert_eq!(
            read,
            [
                ("metadata.name", "a", true),
                ("status.phase", "Running", false),
                ("spec.nodeName", "", true),
                ("x", "a,b", true),
            ]
        );
        assert!(fields("metadata.name").is_err());
        let one = |text: &str| one_name(&Query::parse(&format!("fieldSelector={text}")));
        assert_eq!(one("a=b,metadata.name==x").as_deref(), Some("x"));
        assert_eq!(one("metadata.name!=x"), None);
        assert_eq!(one("metadata.name="), None);
    }
}
